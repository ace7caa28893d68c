package web

import (
	"net/http"
	"strings"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// The routes in this file drain and undrain the instance in the URL's path. With the path "/", they take several
// instances, or a host.

// drainAnswer is the answer to the drain or the undrain of one instance.
type drainAnswer struct {
	written
	Ended []proto.Drain `json:"ended"`
	Kept  []proto.Drain `json:"kept"`
}

// drainInstances adds a drain to instances. The reason of the write is also that of the drain.
func (rq *request) drainInstances() error {
	d, q := rq.parseDrain("ttl", "force", "new")
	d.TTLMS, d.Force, d.New = q.lifetime("ttl").Milliseconds(), q.flag("force"), q.flag("new")
	result, err := rq.changeDrains(d, q)
	if err != nil {
		return withDrainHint(err)
	}
	if len(result.Instances)+len(result.PlainFiles) == 0 {
		return newError(http.StatusNotFound, proto.Response_NOENT, "no instance that you can see has the host "+d.Host)
	}
	return rq.sendDrains(d, result)
}

// withDrainHint adds the parameter that overrides a guard to the guard's error.
func withDrainHint(err error) error {
	p, reason := api.Describe(err)
	switch reason {
	case proto.ReasonLastInstance:
		p.Detail += ": force=1 drains it anyway"
	case proto.ReasonUnknownInstance:
		p.Detail += ": new=1 drains the one that registers later"
	default:
		return err
	}
	return api.WithReason(reason, &p)
}

// undrainInstances ends a drain of instances. Like the deletion of a file, it succeeds if there is none.
// But if only a host's drain keeps the one instance out, a request without host probably means that drain. So it
// is refused, unless keep-hosts says that the client knows the difference.
func (rq *request) undrainInstances() error {
	d, q := rq.parseDrain("keep-hosts")
	d.End = true
	keepsHosts := q.flag("keep-hosts")
	result, err := rq.changeDrains(d, q)
	if err != nil {
		return err
	}
	if rq.namesOneInstance() && d.Host == "" && !keepsHosts && !d.DryRun {
		if in := result.Instances[0]; len(in.Ended) == 0 && len(in.Kept) > 0 {
			return otherError(http.StatusConflict,
				in.Path+" has no drain by name, and stays drained with its host: host="+in.Kept[0].Host+" ends that drain")
		}
	}
	return rq.sendDrains(d, result)
}

func (rq *request) namesOneInstance() bool { return rq.r.PathValue("path") != "" }

// parseDrain reads the parameters that a drain and an undrain share.
func (rq *request) parseDrain(known ...string) (proto.DrainRequest, *query) {
	file, q := rq.parseFile(append(known, "host", "paths", "dry-run", "durable", "id", "stamp")...)
	rq.parseWriteID(q)
	rq.parseReason(q)
	rq.write.ToDisk = q.flag("durable")
	d := proto.DrainRequest{Host: q.values.Get("host"), Reason: rq.write.Reason, DryRun: q.flag("dry-run")}
	switch paths := q.values.Get("paths"); {
	case rq.namesOneInstance() && paths != "":
		q.fail("the parameter paths needs the address /v1/drains/, without a path")
	case rq.namesOneInstance():
		d.Paths = []string{file}
	case countConditions(rq.r.Header) > 0:
		q.fail("If-Match and If-None-Match need the path of one instance, as in /v1/drains/services/web/a")
	case paths != "":
		d.Paths = strings.Split(paths, " ")
	case d.Host == "":
		q.fail("name the path of an instance, as in /v1/drains/services/web/a, or give the parameter host or paths")
	}
	return d, q
}

// changeDrains carries out a request, unless its query has an error. The headers If-Match and If-None-Match are
// about the instance's mark.
func (rq *request) changeDrains(d proto.DrainRequest, q *query) (*proto.DrainResult, error) {
	if q.err != nil {
		return nil, q.err
	}
	conditions, err := writeCondition(rq.r.Header, ctl.Drained)
	if err != nil {
		return nil, err
	}
	var markRev *int64
	if len(conditions) > 0 {
		markRev = &conditions[0].Rev
	}

	in := rq.newInstances()
	result, err := in.Drain(rq.ctx, d, markRev)
	if !rq.write.ID.IsZero() {
		rq.setFailoverHeaders(rq.w.Header())
	}
	if err == nil && in.Outcome.Recorded {
		rq.w.Header().Set(recordedHeader, "1")
	}
	if in.Outcome.ReasonKept {
		rq.w.Header().Set(reasonKeptHeader, "1")
	}
	return result, err
}

// sendDrains sends the answer. That of a dry run is always the whole result, which has the guards' refusals.
func (rq *request) sendDrains(d proto.DrainRequest, result *proto.DrainResult) error {
	if !rq.namesOneInstance() || d.DryRun {
		return rq.send(result)
	}
	in := result.Instances[0]
	return rq.send(drainAnswer{written{in.Path, result.Rev}, in.Ended, in.Kept})
}
