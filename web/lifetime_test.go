package web

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

func TestTimeLeft(t *testing.T) {
	var passed atomic.Int64
	now := func() time.Time { return time.Date(2027, 1, 1, 0, 0, 0, int(passed.Load()), time.UTC) }
	w := newWriter(t, store.Config{})
	w.set(ctl.Format, "1")
	w.Clock = now
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	timesOf := func(target string) string {
		got := call(t, "GET", url+"/v1/files/"+target, "")
		assert.Equal(t, http.StatusOK, got.status, target)
		return got.header.Get("Doozer-Time-Left") + " of " + got.header.Get("Doozer-Lifetime")
	}

	call(t, "PUT", url+"/v1/files/x?ttl=10m", "on")
	call(t, "PUT", url+"/v1/files/y", "on")
	passed.Add(int64(1500 * time.Millisecond))
	assert.Equal(t, "598.5 of 600", timesOf("x"))
	assert.Equal(t, "598.5 of 600", timesOf("x?rev=2"))
	assert.Equal(t, " of ", timesOf("y"))
	list := call(t, "GET", url+"/v1/walk?glob=/*", "").body
	assert.T(t, strings.Contains(list, `"lifetime_ms":600000,"time_left_ms":598500},{"path":"/y"`), list)
	assert.Equal(t, 1, strings.Count(list, "time_left_ms"))

	call(t, "PUT", url+"/v1/files/x", "again")
	assert.Equal(t, "600 of 600", timesOf("x"), "a write without a ttl keeps the lifetime")
	assert.Equal(t, " of ", timesOf("x?rev=2"))
	assert.Equal(t, " of ", timesOf("x?at=2"))
	passed.Add(int64(time.Hour))
	assert.Equal(t, "0 of 600", timesOf("x"))
}
