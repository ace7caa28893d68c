package admission

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/test/kit/alloctest"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/store"
)

// Writes in progress count. So a single node admits nothing above a quota, however many writes come
// at once.
func TestAdmission(t *testing.T) {
	st, err := store.New(store.Config{MaxBytes: 10_000})
	assert.Equal(t, nil, err)
	a := quotaGuard{st: st}
	m, err := store.EncodeSet("/a", make([]byte, 3000), store.Clobber)
	assert.Equal(t, nil, err)
	admit := func() (reservation, error) {
		r, full, err := a.admitWrite(&api.Proposal{Mutation: m})
		assert.T(t, full == nil)
		return r, err
	}
	var open []reservation
	for range 3 {
		r, err := admit()
		assert.Equal(t, nil, err)
		open = append(open, r)
	}

	_, err = admit()
	assert.T(t, errors.Is(err, store.ErrQuota), err)
	a.release(open[0])
	r, err := admit()
	assert.Equal(t, nil, err)
	for _, r := range append(open[1:], r) {
		a.release(r)
	}
	assert.Equal(t, int64(0), a.tree.adds)
}

func awaitQuota(t *testing.T, n *fakeNode) {
	poll.Until(t, "the quota is counted", func() bool { return len(n.st.Quotas()) == 1 })
}

// newFullNode returns a node whose directory /app is above its quota. An overwrite of /app/large fills the
// window for large writes.
func newFullNode(t *testing.T) (n *fakeNode, overwrite []byte) {
	n = newFakeNode(t, store.Config{})
	n.large.limit = 1 << 40
	overwrite = mustTxn(t, setStep("/app/large", 40_000, 0))
	n.apply(overwrite)
	n.apply(mustTxn(t, textStep("/app/small", "1"), textStep("/ctl/quota/app", "1kB")))
	awaitQuota(t, n)
	return n, overwrite
}

// Overwrites wait for a full window, and are not refused. They keep the order of their connection, delay no
// other write, and users take turns.
func TestWritesWaitForWindow(t *testing.T) {
	n, overwrite := newFullNode(t)
	first := new(someone)
	n.Propose(0, []api.Proposal{
		{Tag: 0, Mutation: overwrite, To: first, Author: "a"},
		{Tag: 1, Mutation: overwrite, To: first, Author: "a"},
		{Tag: 2, Mutation: mustSet(t, "/app/small", "2"), To: first, Author: "a"},
		{Tag: 3, Mutation: overwrite, To: new(someone), Author: "a"},
		{Tag: 4, Mutation: overwrite, To: new(someone), Author: "a"},
	})
	n.Propose(0, []api.Proposal{
		{Tag: 5, Mutation: overwrite, To: new(someone), Author: "b"},
		{Tag: 6, Mutation: mustSet(t, "/app/small", "3"), To: new(someone), Author: "a"},
		{Tag: 7, Mutation: mustTxn(t, setStep("/other", 40_000, 0)), To: new(someone), Author: "a"},
	})
	assert.T(t, n.Proposed() == 3 && n.Waiting() == 5 && !n.CanPropose(), n.Proposed(), n.Waiting())
	for n.finishAll(0, consensus.OK); n.CanPropose(); n.finishAll(0, consensus.OK) {
		n.large.limit = 1 << 40
		n.Propose(0, nil)
	}
	var tags []uint64
	for _, a := range n.answers {
		assert.Equal(t, nil, a.err)
		tags = append(tags, a.tag)
	}
	slices.Sort(tags[1:3])
	assert.Equal(t, []uint64{0, 6, 7, 1, 2, 5, 3, 4}, tags)
}

// A write that waits for a window ends like any other that waits.
func TestHeldWritesEnd(t *testing.T) {
	for name, end := range map[string]func(*fakeNode){
		"expire": func(n *fakeNode) { n.Expire(int64(time.Minute)) }, "stop": func(n *fakeNode) { n.End(nil) },
	} {
		n, overwrite := newFullNode(t)
		n.Propose(0, slices.Repeat([]api.Proposal{{Mutation: overwrite, To: new(someone)}}, 2))
		end(n)
		assert.T(t, n.Waiting() == 0 && errors.Is(n.answers[0].err, api.ErrReadonly), name, n.answers)
		n.finishAll(0, consensus.OK)
		n.Propose(0, nil)
		assert.T(t, n.Proposed() == 0 && !n.CanPropose() && len(n.quotas.awaited) == 0, name)
	}
}

// An overwrite allocates nothing for its limits, also under a quota.
func TestOverwriteAllocatesNothing(t *testing.T) {
	n, _ := newFullNode(t)
	for _, file := range []string{"/app/small", "/other"} {
		p := api.Proposal{Mutation: mustSet(t, file, "2")}
		alloctest.Check(t, file, 0, 0, func() {
			r, _, _ := n.quotas.admitWrite(&p)
			n.quotas.release(r)
		})
	}
}

// fakeSessions has the size of each user's sessions.
type fakeSessions map[string]int64

func (s fakeSessions) BytesOf(user string) int64 { return s[user] }

func (s fakeSessions) HeaviestUser() (heaviest string) {
	for user, bytes := range s {
		if bytes > s[heaviest] {
			heaviest = user
		}
	}
	return heaviest
}

// Sessions have filled the store and its reserve, as they could before a limit was lowered.
func TestRefusedSessionNamesTheCause(t *testing.T) {
	n := newFakeNode(t, store.Config{MaxBytes: 100_000})
	n.apply(mustTxn(t, setStep("/ctl/sess/leaked", 500_000, 0)))
	leak := fakeSessions{"jobs": 500_000, "10.0.0.1": 200}
	for _, c := range []struct {
		sessions     fakeSessions
		author, want string
	}{
		{leak, "jobs@10.0.0.2", " of jobs"},
		{leak, "10.0.0.1", ": those of jobs take the most room"},
		{nil, "10.0.0.1", ""},
	} {
		n.quotas.sessions = c.sessions
		_, _, err := n.quotas.admitWrite(&api.Proposal{Mutation: mustSet(t, "/ctl/sess/new", "1"), Author: c.author})
		assert.Equal(t, "over quota: the store is too full for more sessions"+c.want, err.Error())
	}
}

// A turn refuses a limited number of writes, so that it does not delay other work.
func TestRefusalsByTurns(t *testing.T) {
	n := newFakeNode(t, store.Config{MaxBytes: 1})
	for _, p := range newWrites(t, 2*maxOpen, 0) {
		assert.T(t, n.queue.push(0, p))
	}

	n.Propose(0, nil)
	assert.Equal(t, maxOpen, n.Waiting())
	assert.Equal(t, maxOpen, len(n.answers))
	first := n.answers[0]
	assert.T(t, first.tag == 0 && errors.Is(first.err, store.ErrQuota), first)
	assert.Equal(t, 1, len(n.queue.flows))
}
