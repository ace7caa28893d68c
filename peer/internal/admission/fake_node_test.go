package admission

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/store"
)

// fakeLog keeps the writes that were proposed, until a test finishes them.
type fakeLog []logEntry

type logEntry struct {
	since    int64
	key      uint64
	mutation []byte
}

func (l *fakeLog) Propose(since int64, key uint64, mutation []byte) {
	*l = append(*l, logEntry{since, key, mutation})
}

func (l *fakeLog) ProposeRepeatable(since int64, key uint64, mutation []byte) {
	l.Propose(since, key, mutation)
}

// fakeClients keeps all answers, in order.
type fakeClients []answer

type answer struct {
	tag uint64
	rev int64
	err error
}

func (c *fakeClients) Complete(_ api.Completer, tag uint64, rev int64, err error, _ time.Duration) {
	*c = append(*c, answer{tag, rev, err})
}

func (c *fakeClients) Fail(_ api.Completer, tag uint64, err error) {
	*c = append(*c, answer{tag, 0, err})
}

// fakeNode is a Writes with a real store. The test is its loop, its consensus and its disks.
type fakeNode struct {
	*Writes
	entries fakeLog
	answers fakeClients
	disks   *durable.Tracker
	saved   int64 // the revision that is on disk
	wakeUps int
}

func newFakeNode(t *testing.T, limits store.Config) *fakeNode {
	t.Helper()
	st, err := store.New(limits)
	assert.Equal(t, nil, err)
	n := new(fakeNode)
	n.disks = durable.New(st, func(store.View) durable.Rule { return func(map[string]int64) int64 { return n.saved } })
	n.Writes = New(Config{Log: &n.entries, Clients: &n.answers, Store: st, Disks: n.disks, Wake: func() { n.wakeUps++ }})
	return n
}

// apply applies a mutation as the next entry of the log.
func (n *fakeNode) apply(mutation []byte) (seqn int64, result error) {
	seqn = n.st.View().Applied() + 1
	n.NoteApplied(len(mutation))
	return seqn, n.st.Apply([]store.Entry{{Seqn: seqn, Mutation: mutation}}, seqn, nil)[0]
}

// finishAll ends all proposed writes with a status. With OK, it applies them.
func (n *fakeNode) finishAll(now int64, status consensus.Status) {
	for _, e := range n.entries {
		d := consensus.Done{Key: e.key, Status: status}
		if status == consensus.OK {
			seqn, result := n.apply(e.mutation)
			d.Seqn, d.Code = seqn, store.ResultCode(result)
		}
		n.Finish(now, &d)
	}
	n.entries = nil
}

// newWrites returns writes of a new connection, with values of a size, and tags from 0 on.
func newWrites(t *testing.T, count, size int) []api.Proposal {
	t.Helper()
	ps := slices.Repeat([]api.Proposal{{Mutation: mustSet(t, "/a", strings.Repeat("x", size)), To: new(someone)}}, count)
	for i := range ps {
		ps[i].Tag = uint64(i)
	}
	return ps
}

func mustSet(t *testing.T, path, value string) []byte {
	t.Helper()
	m, err := store.EncodeSet(path, []byte(value), store.Clobber)
	assert.Equal(t, nil, err)
	return m
}
