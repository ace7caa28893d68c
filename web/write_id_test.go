package web

import (
	"crypto/rand"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
)

type nodeWithIDs struct{ journaled }

func (n nodeWithIDs) Spread() time.Duration { return 300 * time.Millisecond }

func startWithIDs(t *testing.T) (n nodeWithIDs, url string, newID func() string) {
	n = nodeWithIDs{newJournaled(t)}
	_, url = start(t, Config{Store: n.Store, Node: n})
	assert.Equal(t, "{}", call(t, "GET", url+"/v1/stamp", "").body)
	n.set(ctl.Format, "4")
	got := call(t, "GET", url+"/v1/stamp", "")
	stamp := got.header.Get(stampHeader)
	assert.Equal(t, `{"stamp":"`+stamp+`"}`, got.body)
	assert.Equal(t, "300", got.header.Get(spreadHeader))
	return n, url, func() string { return "id=" + rand.Text() + "&stamp=" + stamp }
}

func TestRepeatedWritesGetTheFirstAnswer(t *testing.T) {
	n, url, newID := startWithIDs(t)
	writes := []struct {
		method, address, body string
		status                int
	}{
		{"DELETE", "files/a?", "", 200},
		{"POST", "txn?", `{"steps":[{"op":"check","path":"/b","rev":0},{"op":"check","path":"/a","rev":-1}]}`, 412},
		{"PUT", "files/a?", "1", 200},
		{"PUT", "files/d/t?ttl=1h&", "1", 200},
		{"PUT", "files/d/e?session=" + beginTestSession(t, url) + "&", "1", 200},
		{"PUT", "files/d/e?session=none&", "1", 404},
		{"DELETE", "files/d?recurse=1&", "", 200},
		{"POST", "txn?", `{"steps":[{"op":"set","path":"/d","rev":0,"value":"now a file"}]}`, 200},
	}
	send := func(i int) string {
		w := writes[i]
		got := call(t, w.method, url+"/v1/"+w.address, w.body, "Content-Type", "application/json")
		assert.Equal(t, w.status, got.status, w, got.body)
		assert.Equal(t, "1", got.header.Get(recordedHeader), w)
		return got.body + got.header.Get("ETag")
	}

	var answers []string
	for i := range writes {
		writes[i].address += newID()
		answers = append(answers, send(i))
	}
	files := n.files()
	for i := range writes {
		assert.Equal(t, answers[i], send(i))
	}
	assert.Equal(t, files, n.files())
}

func TestBadIDsWriteNothing(t *testing.T) {
	n, url, newID := startWithIDs(t)
	id, stamp, _ := strings.Cut(newID(), "&")
	for query, want := range map[string]string{
		id:                 "STALE_STAMP",
		stamp:              "needs an id",
		"id=7&" + stamp:    "16 to 64 bytes",
		id + "&stamp=what": "the parameter stamp is invalid",
	} {
		got := call(t, "PUT", url+"/v1/files/a?"+query, "x")
		assert.T(t, strings.Contains(got.body, want), query, got.body)
		assert.T(t, got.header.Get(recordedHeader) == "" && got.header.Get(stampHeader) != "", got.header)
	}
	assert.Equal(t, "", n.files()["/a"])
}

// In the fast mode, the release of a lock waits for the disks. By the tree after it, it would not.
func TestRepeatedAnswerWaitsForDisks(t *testing.T) {
	n, url, newID := startWithIDs(t)
	n.disk.WriteLimit = time.Millisecond
	n.set(ctl.Journals, "J")
	n.set("/held", "")
	n.save(n.set(ctl.Links+"/held", "s"))
	release := url + "/v1/files/held?" + newID()
	for range 2 {
		got := call(t, "DELETE", release, "")
		assert.T(t, strings.Contains(got.body, "NOT_DURABLE"), got.body)
	}
	giveUpDisks := url + "/v1/files" + ctl.Durable + "?" + newID()
	for range 2 {
		assert.Equal(t, http.StatusOK, call(t, "PUT", giveUpDisks, ctl.DurableOffNow).status)
	}
	n.save(n.View().Applied())
	assert.Equal(t, http.StatusOK, call(t, "DELETE", release, "").status)
}
