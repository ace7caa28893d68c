package past_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// comeAndGo registers an instance below /services, and deletes it at the same time.
func comeAndGo(n *pasttest.Node, at time.Time, instance string) {
	n.Set(at, "/services/"+instance, "h:1")
	n.Commit(at, store.Step{Kind: store.Del, Path: "/services/" + instance, Rev: store.Clobber})
}

// listGone returns what a user learns at noon about the instances that have left a path.
func listGone(t *testing.T, n *pasttest.Node, who *rights.User, path string) (lines []string, list *proto.GoneList) {
	list = past.New(n.Store, nil).GoneInstances(visible.New(t.Context(), n.View(), who), past.GoneQuery{Path: path, Now: noon})
	for _, g := range list.Instances {
		lines = append(lines, fmt.Sprintf("%s/%s %s down=%t", g.Service, g.Instance, g.Address, g.ServiceDown))
	}
	return lines, list
}

func TestGoneListsTheLastDay(t *testing.T) {
	n := pasttest.NewNode(t, 100)
	comeAndGo(n, noon.Add(-25*time.Hour), "web/yesterday")
	for _, instance := range []string{"db/a", "web/twice", "web/back", "web/sick", "web/twice", "web2/a"} {
		comeAndGo(n, noon.Add(-23*time.Hour), instance)
	}
	n.Set(noon, "/services/web/back", "h:2")
	n.Set(noon, ctl.Unhealthy+"/services/web/sick", "the check fails")

	for path, want := range map[string][]string{
		"/services":      {"web2/a h:1 down=true", "db/a h:1 down=true", "web/twice h:1 down=false"},
		"/services/web":  {"web/twice h:1 down=false"},
		"/services/db/a": {"db/a h:1 down=true"},
	} {
		lines, list := listGone(t, n, nil, path)
		assert.Equal(t, want, lines, path)
		assert.T(t, !list.ShortHistory && list.Omitted == 0, list)
	}
}

func TestGoneLimitsAllButTheQueriedService(t *testing.T) {
	n := pasttest.NewNode(t, 100)
	for i := range 15 {
		comeAndGo(n, noon, fmt.Sprint("web/", i))
	}
	for path, want := range map[string][]int{"/services": {10, 5}, "/services/web": {15, 0}} {
		lines, list := listGone(t, n, nil, path)
		assert.Equal(t, want, []int{len(lines), list.Omitted}, path)
		assert.T(t, list.ShortHistory, "the history began less than a day ago")
	}
}

func TestGoneLeavesNoTraceOfHiddenInstances(t *testing.T) {
	n := pasttest.NewNode(t, 100)
	for _, instance := range []string{"web/a", "web/hidden", "db/a"} {
		comeAndGo(n, noon, instance)
	}
	n.Set(noon, "/services/web/running", "h:2")
	who, err := rights.Parse("ann", []byte("read /services/web/a"))
	assert.Equal(t, nil, err)

	lines, list := listGone(t, n, who, "/services")
	assert.Equal(t, []string{"web/a h:1 down=true"}, lines)
	assert.Equal(t, 0, list.Omitted)
}
