package web

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// journaled is a lone node with a journal, which the test plays.
type journaled struct {
	lone
	disk *durable.Tracker
}

const report = ctl.Saved + "/J"

// save reports that the journal has everything up to a revision.
func (n journaled) save(rev int64) { n.set(report, strconv.FormatInt(rev, 10)) }

func startJournaled(t *testing.T) (journaled, string) {
	n := newJournaled(t)
	_, url := start(t, Config{Store: n.Store, Node: n})
	return n, url
}

func newJournaled(t *testing.T) journaled { return withJournal(newWriter(t, store.Config{})) }

func withJournal(w *writer) journaled {
	n := journaled{lone{w}, durable.New(w.Store, func(v store.View) durable.Rule {
		value, _ := v.Get(report)
		rev, _ := strconv.ParseInt(string(value), 10, 64)
		return func(map[string]int64) int64 { return rev }
	})}
	n.disk.ReadLimit, n.disk.WriteLimit = patience, patience // a test can take that long to report
	w.Disks = n.disk
	return n
}

func TestDurableNeedsJournals(t *testing.T) {
	const refused = `{"error":"OTHER","detail":"recovery is off: no write can be durable, because the nodes have no journals: start doozerd with -data-dir","reason":"NO_JOURNALS"}`
	w, without := loneNode(t, store.Config{})
	_, off := startJournaled(t)
	for _, url := range []string{without, off} {
		got := call(t, "PUT", url+"/v1/files/a?durable=1", "x")
		assert.Equal(t, http.StatusNotImplemented, got.status)
		assert.Equal(t, refused, got.body)
	}
	assert.Equal(t, 0, len(w.files()))
}

// Each kind of write waits for the journal, or for the limit.
func TestDurableWrites(t *testing.T) {
	n, url := startJournaled(t)
	n.set(ctl.Journals, "J")
	n.set(ctl.Format, "1") // which the deletion of a directory needs
	for _, c := range []struct{ method, path, body string }{
		{"PUT", "/v1/files/a?durable=1", "x"},
		{"DELETE", "/v1/files/a?durable=1", ""},
		{"POST", "/v1/txn?durable=1", `{"steps":[{"op":"set","path":"/a","rev":-1,"value":"x"}]}`},
		{"PUT", "/v1/files/d/x?durable=1", "x"},
		{"DELETE", "/v1/files/d?recurse=1&durable=1", ""},
	} {
		before := n.View().Applied()
		answered := make(chan said, 1)
		go func() { answered <- call(t, c.method, url+c.path, c.body, "Content-Type", "application/json") }()
		for n.View().Applied() == before {
			time.Sleep(time.Millisecond)
		}
		assert.Equal(t, 0, len(answered), c.method)
		n.save(before + 1)
		assert.Equal(t, http.StatusOK, (<-answered).status, c.method)
	}

	n.disk.WriteLimit = time.Millisecond
	got := call(t, "PUT", url+"/v1/files/a?durable=1", "late")
	assert.Equal(t, http.StatusGatewayTimeout, got.status)
	assert.T(t, strings.Contains(got.body, "outcome unknown: not durable: "), got.body)
	assert.Equal(t, "late", call(t, "GET", url+"/v1/files/a", "").body)
}

// By default all writes wait for the journal, and reads and watches show only what it has.
func TestDurableByDefault(t *testing.T) {
	n, url := startJournaled(t)
	n.set(ctl.Journals, "J")
	known := n.set("/a", "old")
	n.save(n.set(ctl.Durable, "true"))
	next := watch(t, url, "?glob=/a")
	answered := make(chan said, 1)
	before := n.View().Applied()
	go func() { answered <- call(t, "PUT", url+"/v1/files/a", "new") }()

	for n.View().Applied() == before {
		time.Sleep(time.Millisecond)
	}
	reads := make(chan said, 3)
	for _, read := range []string{
		"/v1/files/a",
		"/v1/walk?glob=/*",
		fmt.Sprintf("/v1/files/a?newer=%d&wait=50", known),
	} {
		go func() { reads <- call(t, "GET", url+read, "") }()
	}

	assert.Equal(t, "old", call(t, "GET", url+"/v1/files/a?local=1", "").body)
	assert.Equal(t, http.StatusNotFound, call(t, "GET", url+"/v1/files/b", "").status)
	assert.Equal(t, http.StatusOK, call(t, "GET", fmt.Sprint(url, "/v1/walk?glob=/b*&rev=", before+1), "").status)
	assert.Equal(t, http.StatusOK, call(t, "PUT", url+"/v1/files/ctl/backup/a", "9").status)
	assert.Equal(t, "9", call(t, "GET", url+"/v1/files/ctl/backup/a", "").body)
	assert.Equal(t, 0, len(answered)+len(reads))
	n.save(before + 1)
	for range 3 {
		got := <-reads
		assert.T(t, strings.Contains(got.body, "new"), got.body)
	}
	assert.Equal(t, http.StatusOK, (<-answered).status)
	assert.T(t, strings.Contains(next().data, `"value":"new"`))
	assert.Equal(t, "new", call(t, "GET", url+"/v1/files/a", "").body)
}

// A directory can be deleted while its changes are not on disk. The answer waits for the disks.
func TestDeleteDirWhileJournalsStall(t *testing.T) {
	n, url := startJournaled(t)
	n.set(ctl.Format, "1")
	n.set(ctl.Journals, "J")
	n.save(n.set(ctl.Durable, "true"))
	n.set("/big/a", "fills the disk")
	answered := make(chan said, 1)
	go func() { answered <- call(t, "DELETE", url+"/v1/files/big?recurse=1", "") }()

	for _, rev := n.View().Get("/big/a"); rev > 0; _, rev = n.View().Get("/big/a") {
		if len(answered) > 0 {
			t.Fatalf("the directory is still there, and the answer is %v", <-answered)
		}
		time.Sleep(time.Millisecond)
	}
	assert.Equal(t, 0, len(answered))
	n.save(n.View().Applied())
	assert.Equal(t, http.StatusOK, (<-answered).status)
}

// Also in the fast mode, no outage returns a lock whose release was answered. A repeated release finds
// the place deleted, and has to wait as well.
func TestLockReleaseWaitsForDisks(t *testing.T) {
	for _, by := range []string{"session", "token", "new id", "id of the lock"} {
		t.Run(by, func(t *testing.T) {
			n, url, newID := startWithIDs(t)
			n.disk.WriteLimit = time.Millisecond
			n.set(ctl.Sessions+"/s", "")
			lock, id := url+"/v1/locks/l?session=s&", newID()
			assert.Equal(t, http.StatusOK, call(t, "POST", lock+id, "").status)
			_, token := n.View().Stat(testPlace)
			n.save(n.set(ctl.Journals, "J"))

			release := func() said {
				query := map[string]string{"token": fmt.Sprint("token=", token), "new id": newID(), "id of the lock": id}
				return call(t, "DELETE", lock+query[by], "")
			}
			for attempt := range 2 {
				got := release()
				assert.T(t, got.status >= 500 && !hasFile(n.Store, testPlace), attempt, got.body)
			}
			n.save(n.View().Applied())
			assert.Equal(t, http.StatusOK, release().status)
		})
	}
}

// In both modes, a session holds a lock only when that is on disk.
func TestLocksAreDurable(t *testing.T) {
	for _, mode := range []string{ctl.DurableOn, ctl.DurableOff} {
		t.Run(mode, func(t *testing.T) {
			n, url := startJournaled(t)
			a, b := beginTestSession(t, url), beginTestSession(t, url)
			for _, session := range []string{a, b} {
				assert.Equal(t, http.StatusOK,
					call(t, "PUT", url+"/v1/files/l/"+session+ownPlace+"?session="+session, session).status)
			}
			n.set(ctl.Journals, "J")
			n.save(n.set(ctl.Durable, mode))
			released := n.del("/l/" + a + ownPlace)

			n.disk.ReadLimit, n.disk.WriteLimit = time.Millisecond, time.Millisecond
			for _, wait := range []string{"", "&wait=1"} {
				got := call(t, "POST", url+"/v1/locks/l?session="+b+wait, "")
				assert.Equal(t, http.StatusAccepted, got.status, got.body) // the session keeps its place
				assert.T(t, strings.Contains(got.body, `"held":false`), got.body)
			}
			n.save(released)
			got := call(t, "POST", url+"/v1/locks/l?session="+b, "")
			assert.T(t, got.status == http.StatusOK && strings.Contains(got.body, `"held":true`), got.body)
			assert.T(t, strings.Contains(call(t, "GET", url+"/v1/locks/l", "").body, `"holder":{"session":"`+b))

			got = call(t, "POST", url+"/v1/locks/new?session="+b, "")
			assert.T(t, got.status == http.StatusAccepted && strings.Contains(got.body, `"held":false`), got.body)
		})
	}
}

func TestLatencyIncludesTheDisks(t *testing.T) {
	n, counts := newJournaled(t), new(tally.Counters)
	n.disk.WriteLimit = 50 * time.Millisecond
	_, url := start(t, Config{Store: n.Store, Node: n, Counts: counts})
	n.set(ctl.Journals, "J")
	assert.Equal(t, http.StatusGatewayTimeout, call(t, "PUT", url+"/v1/files/a?durable=1", "x").status)
	got := counts.Writes.Load()
	assert.T(t, got.N() == 1 && got.Sum >= n.disk.WriteLimit, got)
}

// A client that repeats a refused write would hide the latency of all others.
func TestLatencyOmitsRefusedWrites(t *testing.T) {
	w := newWriter(t, store.Config{})
	counted := func(node api.Node) int {
		counts := new(tally.Counters)
		_, url := start(t, Config{Store: w.Store, Node: node, Counts: counts})
		call(t, "PUT", url+"/v1/files/x/a", "x")
		got := counts.Writes.Load()
		return int(got.N())
	}
	assert.Equal(t, 0, counted(full{lone{w}}))
	assert.Equal(t, 1, counted(cutOff{lone{w}}), "an unknown outcome counts")
}

// An answer with a revision ends the rest of the journals, in both modes. Monitoring does not.
func TestAnswersRouseJournals(t *testing.T) {
	for _, mode := range []string{ctl.DurableOn, ctl.DurableOffNow} {
		n, url := startJournaled(t)
		n.set(ctl.Journals, "J")
		n.set(ctl.Durable, mode)
		n.save(n.View().Applied())
		for _, c := range []struct {
			method, path, body string
			rouses             bool
		}{
			{"GET", "/v1/services", "", true},
			{"GET", "/v1/sessions", "", true},
			{"GET", "/v1/walk?glob=/a/*", "", true},
			{"GET", "/v1/changes", "", true},
			{"POST", "/v1/txn", `{"steps":[{"op":"check","path":"/a","rev":0}]}`, true},
			{"DELETE", "/v1/files/missing", "", true},
			{"GET", "/v1/prometheus-sd", "", false},
			{"GET", "/metrics", "", false},
		} {
			got := call(t, c.method, url+c.path, c.body, "Content-Type", jsonType)
			assert.Equal(t, http.StatusOK, got.status, c, got.body)
			assert.Equal(t, c.rouses, n.disk.TakeSeen(), mode, c)
		}
	}
}
