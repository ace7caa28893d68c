package web

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// callersList is the answer of GET /v1/instances: the instances of a service as its callers see them.
type callersList struct {
	Service string `json:"service"` // the service's directory
	Rev     int64  `json:"rev"`
	// Active has the addresses of the instances that should get requests.
	Active    []string          `json:"active"`
	Instances []callersInstance `json:"instances"`
}

// callersInstance is a listed instance. It is active unless it is unusable, or a standby.
type callersInstance struct {
	Name     string `json:"name"`
	IsActive bool   `json:"active"`
	*proto.Instance
}

// listInstances serves the listed instances of a service. With the parameters newer and wait, it first waits
// until they differ from those at that revision.
func (rq *request) listInstances() error {
	q := rq.parseQuery("service", "tag", "local", "newer", "wait")
	dir, tag, local := services.Dir(q.values.Get("service")), q.values.Get("tag"), q.flag("local")
	newer, wait := q.newer()
	if dir == "" || store.CheckPath(dir) != nil {
		q.fail("name a service or its directory, as in ?service=web")
	}
	glob, err := store.CompileGlob(dir + "/*")
	if err = cmp.Or(q.err, err); err != nil {
		return err
	}
	if err := cmp.Or(rq.visible(rq.cfg.Store.View()).CheckGlob(glob), rq.syncUnless(local)); err != nil {
		return err
	}

	if wait > 0 {
		if err := rq.awaitOtherInstances(glob, newer, wait); err != nil {
			return err
		}
	}
	view := func() (visible.View, error) {
		return rq.awaitVisible(dir, glob.String(), 0, func(visible.View) bool { return true })
	}
	v, err := view()
	if err == nil {
		v, err = rq.turnWithView(v, rq.weighGlobs(v, ofInstances, glob.String()), view)
	}
	if err != nil {
		return err
	}
	if begun, _ := v.Get(ctl.Begun); services.IsRelisting(begun) { // after an error, a caller keeps its list
		return otherError(http.StatusServiceUnavailable, services.ErrRelisting.Error())
	}
	v = rq.endingWithClient(v)
	return rq.sendFound(v, newCallersList(v, dir, glob, tag))
}

// awaitOtherInstances waits until the files that match glob differ from those at the revision newer, or until wait
// is over. A revision that this node does not have, or that a recovery has dropped, differs from any list.
func (rq *request) awaitOtherInstances(glob store.Glob, newer int64, wait time.Duration) error {
	if newer == 0 || api.CheckSeen(rq.cfg.Store.View(), newer) != nil {
		return nil
	}
	until := time.Now().Add(wait)
	known, _, err := rq.sumInTurn(glob, func() (store.View, error) { return rq.cfg.Store.At(newer) })
	if errors.Is(err, store.ErrTooLate) || errors.Is(err, store.ErrFuture) {
		return nil
	}
	if err != nil {
		return err
	}
	for {
		sum, rev, err := rq.sumInTurn(glob, func() (store.View, error) { return rq.cfg.Store.View(), nil })
		if err != nil || sum != known {
			return err
		}
		if err := rq.reserveWait(); err != nil {
			return err
		}
		if rq.allowWait(wait); !rq.awaitChange(rev, until, glob.String()) {
			return nil
		}
	}
}

// sumInTurn returns sumOfFiles for a state, and the revision of that state. It holds a turn only meanwhile.
func (rq *request) sumInTurn(
	glob store.Glob, state func() (store.View, error),
) (sum [sha256.Size]byte, rev int64, err error) {
	view := func() (visible.View, error) {
		all, err := state()
		return rq.visible(all), err
	}
	v, err := view()
	if err == nil {
		v, err = rq.turnWithView(v, rq.weighGlobs(v, ofCount, glob.String()), view)
	}
	defer rq.turn.end()
	if err != nil {
		return sum, 0, err
	}
	return sumOfFiles(v, glob), v.Applied(), nil
}

// sumOfFiles returns a checksum of the paths, values and warnings of the files that match a glob.
func sumOfFiles(v visible.View, glob store.Glob) [sha256.Size]byte {
	sum := sha256.New()
	v.Search(store.Search{Glob: glob}, func(f *store.File) bool {
		fmt.Fprintln(sum, f.Path, services.HasWarning(f.Fields), len(f.Value))
		sum.Write(f.Value)
		return true
	})
	return [sha256.Size]byte(sum.Sum(nil))
}

// newCallersList returns the instances that match a glob in dir. An empty tag selects all of them.
func newCallersList(v visible.View, dir string, glob store.Glob, tag string) *callersList {
	list := &callersList{Service: dir, Rev: v.Applied(), Active: []string{}, Instances: []callersInstance{}}
	best := int32(math.MaxInt32)
	v.Search(store.Search{Glob: glob}, func(f *store.File) bool {
		in := services.FieldsOf(f.Value, f.Fields)
		if tag == "" || slices.ContainsFunc(in.Tags, func(t string) bool { return strings.EqualFold(t, tag) }) {
			list.Instances = append(list.Instances, callersInstance{Name: path.Base(f.Path), Instance: in})
			if in.Unusable == nil {
				best = min(best, in.GetRank())
			}
		}
		return true
	})
	for i, in := range list.Instances {
		if in.Unusable == nil && in.GetRank() == best {
			list.Instances[i].IsActive, list.Active = true, append(list.Active, in.GetAddress())
		}
	}
	return list
}
