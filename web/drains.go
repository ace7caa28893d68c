package web

import (
	"errors"
	"net/http"
	"path"
	"strings"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// The routes in this file drain and undrain one instance, by the rules in internal/meta/services/drain.go. They
// do not wait for its server.

// drainAttempts is how often a request without a write id plans its transaction, if the service changes
// meanwhile. An id stands for only one transaction.
const drainAttempts = 5

// drainAnswer is the answer to a drain or an undrain.
type drainAnswer struct {
	written
	services.DrainChange
}

// drainPlanner returns the effect of a request on the instance r, and the steps of its transaction. r was
// read from v.
type drainPlanner func(v visible.View, r *services.Record) (services.DrainChange, []store.Step, error)

// drainInstance adds a drain to an instance. The reason of the write is also that of the drain.
func (rq *request) drainInstance() error {
	file, host, q := rq.parseDrain("ttl", "force")
	added, force := services.NewDrain(host, "", rq.write.Reason, q.lifetime("ttl")), q.flag("force")
	if q.err != nil {
		return q.err
	}

	return rq.changeDrains(file, func(v visible.View, r *services.Record) (services.DrainChange, []store.Step, error) {
		change := r.Drains().Add(added)
		if err := r.CheckDrainable(); err != nil {
			return change, nil, otherError(http.StatusConflict, err.Error())
		}
		if !r.IsRegistered() && !r.DrainMark.Exists() && !force {
			return change, nil, otherError(http.StatusConflict,
				"no server is registered as "+file+": force=1 drains the one that registers later")
		}
		steps, err := rq.stepsOfMark(r, change)
		if err != nil || force || !r.Listed.Exists() {
			return change, steps, err
		}

		// The transaction checks the survivor, so that concurrent drains cannot empty the service.
		survivor := services.ReadRecords(v, strings.TrimSuffix(path.Dir(file), "/")+"/*").Survivor(file)
		if !survivor.StandsInFor(r) {
			return change, nil, otherError(http.StatusConflict, services.DescribeLoss(file)+": force=1 drains it anyway")
		}
		return change, append(steps,
			store.Step{Kind: store.Check, Path: survivor.Path, Rev: store.Clobber},
			store.Step{Kind: store.Check, Path: ctl.Drained + survivor.Path, Rev: store.Missing}), nil
	})
}

// undrainInstance ends a drain of an instance. Like the deletion of a file, it succeeds if there is none.
// But if only a host's drain keeps the instance out, a request without host probably means that drain. So it
// is refused, unless keep-hosts says that the client knows the difference.
func (rq *request) undrainInstance() error {
	file, host, q := rq.parseDrain("keep-hosts")
	keepsHosts := q.flag("keep-hosts")
	if q.err != nil {
		return q.err
	}

	return rq.changeDrains(file, func(_ visible.View, r *services.Record) (services.DrainChange, []store.Step, error) {
		change := r.Drains().End(host)
		if len(change.Ended) == 0 && len(change.Kept) > 0 && host == "" && !keepsHosts {
			return change, nil, otherError(http.StatusConflict,
				file+" has no drain by name, and stays drained with its host: host="+change.Kept[0].Host+" ends that drain")
		}
		if len(change.Ended) == 0 { // The check records the outcome under the request's id.
			return change, []store.Step{{Kind: store.Check, Path: ctl.Drained + file, Rev: r.DrainMark.Rev}}, nil
		}
		steps, err := rq.stepsOfMark(r, change)
		return change, steps, err
	})
}

// parseDrain reads the parameters that a drain and an undrain share. host is "" for a drain by name.
func (rq *request) parseDrain(known ...string) (file, host string, q *query) {
	file, q = rq.parseFile(append(known, "host", "id", "stamp")...)
	rq.parseWriteID(q)
	rq.parseReason(q)
	if file == "/" || ctl.Contains(file) {
		q.fail("name the path of an instance, as in /v1/drains/services/web/a")
	}
	if q.values.Has("host") {
		var err error
		if host, err = services.ParseHost(q.values.Get("host")); err != nil {
			q.fail("host: %v", err)
		}
	}
	return file, host, q
}

var errMarkChanged = newError(http.StatusPreconditionFailed, proto.Response_REV_MISMATCH,
	"the drains of the instance have changed meanwhile")

// changeDrains plans and commits a change of an instance's drains, and sends the answer. The headers If-Match
// and If-None-Match are about the instance's mark.
func (rq *request) changeDrains(file string, plan drainPlanner) error {
	conditions, err := writeCondition(rq.r.Header, ctl.Drained+file)
	if err != nil {
		return err
	}
	if !rq.may(rights.Write, file) {
		return rights.ErrDenied
	}
	for attempt := 1; ; attempt++ {
		state, err := rq.stateBeforeWrite()
		if err != nil {
			return err
		}
		v := rq.visible(state)
		if _, rev := v.Stat(file); rev == store.Dir {
			return store.ErrIsDir
		}
		r := services.ReadRecord(v, file)
		for _, c := range conditions { // Each plan checks the revision of this mark again.
			if isMet := c.Rev == r.DrainMark.Rev || c.Rev == store.Clobber && r.DrainMark.Exists(); !isMet {
				return errMarkChanged
			}
		}
		rq.setMarkAges(v, services.Records{file: r})
		change, steps, err := plan(v, r)
		if err != nil {
			return err
		}

		rev, err := rq.commitSteps(steps, false)
		if err == nil {
			return rq.send(drainAnswer{written{file, rev}, change})
		}
		if !errors.Is(err, store.ErrRevMismatch) || !rq.write.ID.IsZero() || attempt == drainAttempts {
			return api.WithoutStep(err)
		}
	}
}

// stateBeforeWrite returns the present state. If an earlier attempt with the request's id has been applied,
// it returns the state before that attempt, so that both get the same answer.
func (rq *request) stateBeforeWrite() (store.View, error) {
	if err := rq.syncUnless(false); err != nil {
		return store.View{}, err
	}
	v := rq.cfg.Store.View()
	if first, isRepeated := rq.cfg.Store.Outcome(rq.write.ID.Key); isRepeated {
		var err error
		if v, err = rq.cfg.Store.At(first.Rev - 1); err != nil {
			return store.View{}, api.ErrOutcomeUnknown
		}
	}
	return v, nil
}

// stepsOfMark returns the steps that write or delete the mark of an instance, and wake its server. They fail
// if the instance has changed since r was read.
func (rq *request) stepsOfMark(r *services.Record, change services.DrainChange) ([]store.Step, error) {
	mark, err := change.Mark()
	if err != nil {
		return nil, otherError(http.StatusConflict, r.Path+": "+err.Error())
	}
	set := func(file string, value, note []byte) store.Step {
		step := store.Step{Kind: store.Set, Path: file, Value: value, Rev: store.Clobber}
		if len(note) > 0 {
			step.Fields = origin.AppendNote(nil, note)
		}
		return step
	}

	file := ctl.Drained + r.Path
	steps := []store.Step{
		{Kind: store.Check, Path: file, Rev: r.DrainMark.Rev},
		{Kind: store.Check, Path: r.Path, Rev: r.Listed.Rev},
		{Kind: store.Check, Path: ctl.Unhealthy + r.Path, Rev: r.Unlisted.Rev},
	}
	switch {
	case mark == nil:
		steps = append(steps, store.Step{Kind: store.Del, Path: file, Rev: store.Clobber})
	case mark.TTL > 0:
		steps = append(steps, set(file, mark.Value, mark.Note), set(ctl.Links+file, ctl.FormatLifetime(mark.TTL), nil))
	default:
		steps = append(steps, set(file, mark.Value, mark.Note),
			store.Step{Kind: store.Del, Path: ctl.Links + file, Rev: store.Clobber})
	}
	for _, f := range r.FilesToWake() {
		steps = append(steps, set(f.Path, f.Value, origin.Note(f.Fields)))
	}
	return steps, nil
}
