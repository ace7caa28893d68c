package web

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// addPlaces gives each session a place in the queue of /l.
func addPlaces(w *writer, limit int, sessions ...string) {
	for _, s := range sessions {
		w.set(ctl.Sessions+"/"+s, "")
		w.set(ctl.Links+"/l/"+s+ownPlace, s)
		w.set("/l/"+s+ownPlace, string(ctl.PlaceValue(s, limit)))
	}
}

// A file without a session blocks the free places, also behind a holder.
func TestSemaphoreNamesObstacle(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	addPlaces(w, 3, "a")
	w.set("/l/notes", "")
	addPlaces(w, 3, "b", "c", "d")
	w.set(ctl.Sessions+"/e", "")

	tried := call(t, "POST", url+"/v1/locks/l?session=e&holders=3", "")
	assert.T(t, tried.status == 409 && strings.Contains(tried.body, "/l/notes is in the way"), tried.body)
	assert.T(t, strings.Contains(tried.body, `"STRAY_FILE"`), tried.body)
	waiting := call(t, "POST", url+"/v1/locks/l?session=d&holders=3&wait=50", "", "Prefer", answerAtOnce)
	assert.T(t, strings.Contains(waiting.body, `"obstacle":"/l/notes"`), waiting.body)
}

func TestSemaphore(t *testing.T) {
	w := newWriter(t, store.Config{})
	s, url := start(t, Config{Store: w.Store, Node: lone{w}})
	for _, name := range []string{"a", "b", "c"} {
		w.set(ctl.Sessions+"/"+name, "")
	}
	for _, c := range []struct {
		request, body string
		status        int
		says          string
	}{
		{"locks/l?session=a&holders=2", "", 200, `"held":true,"token":4}`},
		{"locks/l?session=b&holders=2", "", 200, `"held":true,"token":5}`},
		{"locks/l?session=b&holders=2", "", 200, `"held":true,"token":5}`},
		{"locks/l?session=c&holders=2", "", 423, "another session"},
		{"locks/l?session=c&holders=3&wait=50", "", 409, "HOLDERS_DIFFER"},
		{"locks/l?session=c", "", 409, "in use with holders=2"},
		{"elections/l?session=c", "me", 409, "HOLDERS_DIFFER"},
		{"locks/l?session=a", "", 412, "another number of holders"},
		{"locks/l?session=c&holders=0", "", 400, "1 to 500"},
		{"locks/l?session=c&holders=501", "", 400, "1 to 500"},
		{"locks/l?session=c&holders=two", "", 400, "has to be a number"},
		{"locks/l?session=c&holders=2", "me", 400, "send no body"},
		{"elections/l?session=c&holders=2", "", 400, "unknown parameter"},
	} {
		got := call(t, "POST", url+"/v1/"+c.request, c.body)
		assert.T(t, got.status == c.status && strings.Contains(got.body, c.says), c, got.status, got.body)
	}

	taken := make(chan string)
	go func() { taken <- call(t, "POST", url+"/v1/locks/l?session=c&holders=2&wait=50", "").body }()
	waitForWaiter(t, s)
	assert.Equal(t, nil, w.Await(t.Context(), 6))
	var lock lockQueue
	assert.Equal(t, nil, json.Unmarshal([]byte(call(t, "GET", url+"/v1/locks/l", "").body), &lock))
	assert.Equal(t, []int{2, 2, 1}, []int{lock.Limit, len(lock.Holders), len(lock.Waiting)})
	call(t, "DELETE", url+"/v1/locks/l?session=a", "")
	assert.Equal(t, `{"path":"/l","held":true,"token":6}`, <-taken)
}

// Two contenders with different numbers find the queue empty.
func TestSemaphoreRefusesTheSlowerContender(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set(ctl.Sessions+"/s", "")
	_, url := start(t, Config{Store: w.Store, Node: overtaken{lone{w}, sync.OnceFunc(func() { addPlaces(w, 2, "a") })}})
	assert.Equal(t, 409, call(t, "POST", url+"/v1/locks/l?session=s&holders=3&wait=50", "").status)
	assert.T(t, !hasFile(w.Store, testPlace))
}

// A repeated request comes to the result that its first attempt had or will have.
func TestSemaphoreComparesLimitsWithFirstHead(t *testing.T) {
	for first, status := range map[int]int{2: 202, 3: 409} {
		w := newWriter(t, store.Config{})
		addPlaces(w, first, "a")
		addPlaces(w, 1, "b")
		addPlaces(w, 2, "s")
		if status == 202 {
			w.del("/l/a" + ownPlace) // now the head has another limit
		}
		_, url := start(t, Config{Store: w.Store, Node: lone{w}})
		got := call(t, "POST", url+"/v1/locks/l?session=s&holders=2&wait=1", "", "Prefer", answerAtOnce)
		assert.Equal(t, []any{status, status == 202}, []any{got.status, hasFile(w.Store, testPlace)}, got.body)
	}
}

// A try deletes its place, and a low token moves it. Neither happens once any holder has left,
// because another node may have granted that place.
func TestSemaphoreKeepsPlaceWhoseTurnHasCome(t *testing.T) {
	for _, above := range []string{"0", "9"} {
		for _, leaves := range []string{"a", "b"} {
			w := newWriter(t, store.Config{})
			addPlaces(w, 2, "a", "b", "s", "next")
			w.set(ctl.Above, above)
			w.set(ctl.ID, "RAISED")
			_, url := start(t, Config{Store: w.Store, Node: overtaken{lone{w}, func() { w.del("/l/" + leaves + ownPlace) }}})
			got := call(t, "POST", url+"/v1/locks/l?session=s&holders=2", "")
			assert.Equal(t, `{"path":"/l","held":true,"token":9}`, got.body, above, leaves)
		}
	}
}

func TestSemaphoreAfterRaise(t *testing.T) {
	w := newWriter(t, store.Config{})
	addPlaces(w, 2, "a", "b", "s")
	w.set(ctl.Above, "10")
	w.set(ctl.ID, "RAISED")
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	for session, want := range map[string]string{"b": `true,"token":6}`, "s": `false,"token":12,"ahead":2}`} {
		got := call(t, "POST", url+"/v1/locks/l?holders=2&wait=1&session="+session, "", "Prefer", answerAtOnce)
		assert.Equal(t, `{"path":"/l","held":`+want, got.body)
	}
}

// A deep path allows only as many holders as let a try leave the queue, also for a user in many groups.
func TestSemaphoreAtDeepPath(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c, password, groups := newPausingCluster(t), strings.Repeat("x", rights.MinSecret), ""
		for i := range rights.MaxGroups {
			group := fmt.Sprint("@g", i)
			c.set(rights.FilePath(group), "write /d/**")
			groups += group + "\n"
		}
		c.setUser("app", password, groups)
		time.Sleep(time.Second) // the nodes apply the log late

		ctx := context.WithValue(t.Context(), pausesKey{}, rand.New(rand.NewPCG(1, 0)))
		post := func(address string) *httptest.ResponseRecorder {
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "POST", "http://localhost/v1/"+address, nil)
			r.SetBasicAuth("app", password)
			c.nodes[0].ServeHTTP(w, r)
			return w
		}
		var s session
		assert.Equal(t, nil, json.Unmarshal(post("sessions?lease=3600").Body.Bytes(), &s))

		for i, want := range []struct {
			names, holders, status int
			says                   string
		}{
			{7, ctl.MaxHolders, 202, `"ahead":500`},
			{8, 447, 202, `"ahead":447`},
			{8, 452, 400, "at most 447 holders"},
			{100, 300, 400, "at most 38 holders"},
		} {
			lock := fmt.Sprint(strings.Repeat("/d", want.names), i)
			for holder := range want.holders {
				name := fmt.Sprint("s", holder)
				c.set(lock+"/"+name+ownPlace, string(ctl.PlaceValue(name, want.holders)))
			}
			try := fmt.Sprintf("locks%s?session=%s&holders=%d", lock, s.Name, want.holders)
			waited, tried := post(try+"&wait=1"), post(try)
			assert.T(t, !hasFile(c.latest, lock+"/"+s.Name+ownPlace), want, tried.Body)
			assert.T(t, waited.Code == want.status && strings.Contains(waited.Body.String(), want.says), want, waited.Body)
		}
	})
}
