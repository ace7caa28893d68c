package web

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"math"
	"net/http"
	"path"
	"slices"
	"strings"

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

	// A revision that this node does not have, or that a recovery has dropped, differs from any list.
	var known [sha256.Size]byte
	if earlier, err := rq.cfg.Store.At(newer); wait > 0 && newer > 0 && err == nil &&
		api.CheckSeen(rq.cfg.Store.View(), newer) == nil {
		known = sumOfFiles(rq.visible(earlier), glob)
	} else {
		wait = 0
	}
	v, err := rq.awaitVisible(dir, glob.String(), wait, func(v visible.View) bool {
		return wait == 0 || sumOfFiles(v, glob) != known
	})
	if err == nil {
		err = rq.acquireList()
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

// sumOfFiles returns a checksum of the paths and values of the files that match a glob.
func sumOfFiles(v visible.View, glob store.Glob) [sha256.Size]byte {
	sum := sha256.New()
	v.Walk(glob, func(path string, value []byte, _ int64) bool {
		fmt.Fprintln(sum, path, len(value))
		sum.Write(value)
		return true
	})
	return [sha256.Size]byte(sum.Sum(nil))
}

// newCallersList returns the instances that match a glob in dir. An empty tag selects all of them.
func newCallersList(v visible.View, dir string, glob store.Glob, tag string) *callersList {
	list := &callersList{Service: dir, Rev: v.Applied(), Active: []string{}, Instances: []callersInstance{}}
	best := int32(math.MaxInt32)
	v.Walk(glob, func(file string, value []byte, _ int64) bool {
		in := services.FieldsOf(value)
		if tag == "" || slices.ContainsFunc(in.Tags, func(t string) bool { return strings.EqualFold(t, tag) }) {
			list.Instances = append(list.Instances, callersInstance{Name: path.Base(file), Instance: in})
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
