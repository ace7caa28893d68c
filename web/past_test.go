package web

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/store"
)

// Reads with the parameter at reach back to the beginning of the journal, and those with rev to
// that of the history.
func TestPastFromTheJournal(t *testing.T) {
	n := pasttest.NewNode(t, 2)
	begun := time.Now().UTC().Add(-time.Hour).Truncate(time.Second)
	old := n.Set(begun, "/a/x", "old")
	for i := range 5 {
		n.Set(begun.Add(time.Duration(10+i)*time.Minute), "/a/x", "new")
	}

	n.First = old
	_, address := start(t, Config{Store: n.Store, Past: past.New(n.Store, n)})
	moment := url.QueryEscape(begun.Add(time.Minute).In(time.FixedZone("", 2*3600)).Format(time.RFC3339))
	for _, c := range []struct {
		request string
		status  int
		body    string
	}{
		{"files/a/x?at=55m", 200, "old"},
		{"files/a/x?at=" + moment, 200, "old"},
		{fmt.Sprint("files/a/x?at=", old), 200, "old"},
		{
			fmt.Sprint("files/a?at=", old),
			200,
			fmt.Sprintf(`{"path":"/a","rev":%d,"entries":[{"name":"x","len":3,"rev":%[1]d}]}`, old),
		},
		{"files/a/x?at=20m", 200, "new"},
		{
			fmt.Sprint("files/a/x?rev=", old),
			410,
			`{"error":"TOO_LATE","detail":"too late: revision 2 was requested, but the oldest kept revision is 5"}`,
		},
		{"files/a/x?at=2h", 410, ""},
		{"files/a/x?at=tomorrow", 400, ""},
		{"files/a/x?at=2h&rev=3", 400, `{"error":"OTHER","detail":"the parameters at and rev cannot be combined"}`},
		{"files/a/x?at=2h&newer=3&wait=1", 400, ""},
		{"files/a/x?at=", 200, "new"},
		{"last-change?path=/a", 200, `{"rev":7}`},
		{"last-change?path=/none", 404, ""},
		{"last-change?path=a", 400, ""},
		{"last-change", 400, ""},
	} {
		got := call(t, "GET", address+"/v1/"+c.request, "")
		assert.Equal(t, c.status, got.status, c.request, got.body)
		if c.body != "" {
			assert.Equal(t, c.body, got.body, c.request)
		}
	}
	walked := call(t, "GET", address+"/v1/walk?glob=/a/*&at="+moment, "")
	assert.Equal(t, http.StatusOK, walked.status, walked.body)
}

// Changes get the time of the cluster, and ages count from it, whatever this machine's clock shows.
func TestTimeOfCluster(t *testing.T) {
	p := pasttest.NewNode(t, 10)
	now := time.Now().Add(24 * time.Hour).Truncate(time.Second)
	p.Set(now.Add(-time.Hour), "/x", "old")
	p.Set(now.Add(-time.Minute), "/x", "new")
	n := newGuardedNode(t, p.Store)
	n.node.Clock = func() time.Time { return now }
	n.setRules("write /**\n")

	assert.Equal(t, "old", n.ask(userPassword, "GET", "/v1/files/x?at=5m", "").body)
	n.ask(userPassword, "PUT", "/v1/files/y", "")
	f, _ := p.View().File("/y")
	assert.Equal(t, now.UnixNano(), origin.TimeOf(f.Fields))
}

// The present rules of a user hold for the past, whatever they were then. A user without rights
// causes no work for the journal.
func TestUserReadsThePast(t *testing.T) {
	p := pasttest.NewNode(t, 2)
	now := time.Now()
	old := p.Set(now, "/open/x", "old")
	old = max(old, p.Set(now, "/secret/x", "old"))
	for range 5 {
		p.Set(now, "/other", "")
	}

	n := newGuardedNode(t, p.Store)
	n.web.cfg.Past = past.New(p.Store, p)
	n.setRules("read /open/**\n")
	for _, request := range []string{"files/secret/x?", "files/secret?", "walk?glob=/secret/*&"} {
		got := n.ask(userPassword, "GET", fmt.Sprint("/v1/", request, "at=", old), "")
		assert.Equal(t, http.StatusForbidden, got.status, request, got.body)
	}

	assert.Equal(t, int32(0), p.Asked.Load())
	for request, shows := range map[string]string{
		"files/open/x?":      "old",
		"walk?glob=/open/*&": "/open/x",
		"files/?":            `"open"`,
		"walk?glob=/**&":     "/open/x",
	} {
		got := n.ask(userPassword, "GET", fmt.Sprint("/v1/", request, "at=", old), "")
		assert.Equal(t, http.StatusOK, got.status, request, got.body)
		assert.T(t, strings.Contains(got.body, shows) && !strings.Contains(got.body, "secret"), request, got.body)
	}
	assert.T(t, p.Asked.Load() > 0)
}

// The journal of a node can be ahead of the majority. Its changes are shown when they are durable.
func TestPastThatIsNotDurable(t *testing.T) {
	n := pasttest.NewNode(t, 2)
	old := n.Set(time.Now(), "/a", "old")
	n.Set(time.Now(), "/a", "new")
	n.Set(time.Now(), ctl.Journals, "J")
	n.Set(time.Now(), ctl.Durable, ctl.DurableOn)
	disks := durable.New(n.Store, func(store.View) durable.Rule {
		return func(saved map[string]int64) int64 { return saved["n"] }
	})
	disks.ReadLimit = time.Millisecond
	node := &apitest.Node{Tree: n.Store, Disks: disks}
	_, address := start(t, Config{Store: n.Store, Past: past.New(n.Store, n), Node: node})

	read := fmt.Sprint(address, "/v1/files/a?at=", old)
	assert.Equal(t, http.StatusServiceUnavailable, call(t, "GET", read, "").status)
	disks.NoteSaved("n", old)
	assert.Equal(t, "old", call(t, "GET", read, "").body)
}
