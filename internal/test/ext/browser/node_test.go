package browser

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

// patience bounds the wait for anything that has to happen.
const patience = 2 * time.Minute

// writer changes a store, one revision per change.
type writer struct {
	t *testing.T
	*store.Store
	*apitest.Node
}

func newWriter(t *testing.T) *writer {
	t.Helper()
	s, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	return writerOf(t, s)
}

func writerOf(t *testing.T, s *store.Store) *writer { return &writer{t, s, &apitest.Node{Tree: s}} }

func (w *writer) set(path, value string) {
	w.t.Helper()
	w.apply(store.EncodeSet(path, []byte(value), store.Clobber))
}

func (w *writer) del(path string) {
	w.t.Helper()
	w.apply(store.EncodeDel(path, store.Clobber))
}

func (w *writer) apply(mutation []byte, err error) {
	w.t.Helper()
	if err == nil {
		_, err = w.Commit(&api.Proposal{Mutation: mutation})
	}
	if err != nil {
		w.t.Error(err) // not Fatal: any goroutine may write
	}
}

// value returns a file's revision and value.
func (w *writer) value(path string) string {
	value, rev := w.View().Get(path)
	return fmt.Sprintf("%d %s", rev, value)
}

// lone is a node that is a whole cluster: it applies each write at once.
type lone struct{ *writer }

func (n lone) Status(context.Context) (*proto.Status, error) {
	return &proto.Status{ID: "lone", Applied: n.View().Applied()}, nil
}

// cutOff is a node that hears no majority.
type cutOff struct{ lone }

func (cutOff) Sync(context.Context) error { return api.ErrNoQuorum }
func (cutOff) Propose(ps []api.Proposal)  { apitest.Fail(ps, api.ErrOutcomeUnknown) }
func (cutOff) Status(context.Context) (*proto.Status, error) {
	return &proto.Status{
		Quorum:  2,
		Members: []proto.MemberStatus{{ID: "a", HeardMS: -1, Suspect: true}, {ID: "b", HeardMS: -1, Suspect: true}},
	}, nil
}

// fakeNode is a node whose status the test sets.
type fakeNode struct {
	api.Node
	mu     sync.Mutex
	status proto.Status
}

func (n *fakeNode) Status(context.Context) (*proto.Status, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.status
	s.Members = slices.Clone(s.Members)
	return &s, nil
}

// reports sets the node's state of recovery.
func (n *fakeNode) reports(s *proto.RecoveryStatus) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.status.Recovery = s
}

// hears sets how many milliseconds ago the node heard each of its members.
func (n *fakeNode) hears(ms ...int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.status.Members = nil
	for i, heard := range ms {
		n.status.Members = append(n.status.Members, proto.MemberStatus{
			ID:      string(rune('A' + i)),
			HeardMS: heard,
			Suspect: heard < 0 || heard >= 1000,
			Links:   len(ms),
			Applied: 100,
		})
	}
	n.status.Quorum = len(ms)/2 + 1
}

// slows makes the last member slow.
func (n *fakeNode) slows(answerUS int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	m := &n.status.Members[len(n.status.Members)-1]
	m.Slow, m.AnswerUS = true, answerUS
}

// register writes the files that a node writes about itself.
func register(w *writer, id string) {
	for file, value := range map[string]string{
		"addr":     strings.ToLower(id) + ":8046",
		"hostname": "host-" + id,
		"version":  "v1",
		"writable": "true",
	} {
		w.set("/ctl/node/"+id+"/"+file, value)
	}
	w.set("/ctl/node/"+id+"/applied", fmt.Sprint(w.View().Applied()))
}

// start serves cfg until the test ends, and returns the page's address.
func start(t *testing.T, cfg web.Config) (url string) {
	t.Helper()
	l := httptest.NewUnstartedServer(nil).Listener
	stop := serve(t, cfg, l)
	t.Cleanup(stop)
	return "http://" + l.Addr().String()
}

// takeStream takes one of the server's streams as soon as one is free, until release is called.
func takeStream(t *testing.T, url string) (release func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	for {
		req, err := http.NewRequestWithContext(ctx, "GET", url+"/events", nil)
		assert.Equal(t, nil, err)
		resp, err := http.DefaultClient.Do(req)
		assert.Equal(t, nil, err)
		if resp.StatusCode == http.StatusOK {
			return func() { resp.Body.Close() }
		}
		_, err = io.Copy(io.Discard, resp.Body)
		assert.Equal(t, nil, err)
		resp.Body.Close()
	}
}

// untilNoStream waits until the server has no open stream.
func untilNoStream(t *testing.T, url string) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		resp, err := http.Get(url + "/metrics")
		assert.Equal(t, nil, err)
		metrics, err := io.ReadAll(resp.Body)
		assert.Equal(t, nil, err)
		resp.Body.Close()
		assert.Equal(t, http.StatusOK, resp.StatusCode, string(metrics))
		if strings.Contains(string(metrics), "\ndoozerd_page_streams 0\n") {
			return
		}
		assert.T(t, time.Now().Before(deadline), "streams are still open")
	}
}
