package admission

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/store"
)

func TestOpenLimitFor(t *testing.T) {
	assert.Equal(t, minOpen, openLimitFor(0))
	assert.Equal(t, minOpen+250, openLimitFor(time.Millisecond))
	assert.Equal(t, maxOpen, openLimitFor(time.Second))
}

// A write waits longer while the node applies others.
func TestQueueTimeouts(t *testing.T) {
	for limit, appliedAt := range map[int64]int64{int64(waitTimeout): 0, int64(maxWait): int64(maxWait)} {
		n := newFakeNode(t, store.Config{})
		n.Propose(0, newWrites(t, minOpen+1, 0))
		n.finishAll(appliedAt, consensus.OK)
		n.Expire(limit)
		assert.Equal(t, minOpen, len(n.answers))
		n.Expire(limit + 1)
		assert.Equal(t, fakeClients{{minOpen, 0, api.ErrReadonly}}, n.answers[minOpen:])
	}
}

// Small writes fill no link by their number, even if the distance allows thousands.
func TestSmallWritesFillTheLimit(t *testing.T) {
	n := newFakeNode(t, store.Config{})
	n.NoteLinks(0, 1, RoundTrips{Distance: time.Second})
	n.Propose(0, newWrites(t, maxOpen, 400))
	assert.T(t, n.exempt > 0 && n.openBytes > 2*n.exempt && n.openBytes < 128<<10, n.openBytes)

	for n.finishAll(0, consensus.OK); n.CanPropose(); n.finishAll(0, consensus.OK) {
		n.Propose(0, nil)
	}
	assert.Equal(t, []int{maxOpen, 0, 0}, []int{len(n.answers), n.exempt, n.openBytes})
	for i, got := range n.answers {
		assert.Equal(t, answer{uint64(i), int64(i + 1), nil}, got)
	}
}

// Otherwise the renewals of a fleet would use up the allowance, and then wait for a full in-flight limit.
func TestRenewalsUseNoAllowance(t *testing.T) {
	n, renewals := newFakeNode(t, store.Config{}), newWrites(t, maxOpen, 400)
	for i := range renewals {
		renewals[i].Renews = true
	}
	n.NoteLinks(0, 1, RoundTrips{Distance: time.Second})
	n.Propose(0, renewals)
	assert.Equal(t, []int{maxOpen, 0}, []int{n.Proposed(), n.exempt})
}

// fillsLimit is the size of a value that fills the first in-flight limit alone.
const fillsLimit = 100_000

func TestEachOutcomeOpensTheLimit(t *testing.T) {
	for status, want := range map[consensus.Status]answer{
		consensus.OK:       {rev: 1},
		consensus.Unknown:  {err: api.ErrOutcomeUnknown},
		consensus.Readonly: {err: api.ErrNotProposed},
	} {
		n := newFakeNode(t, store.Config{})
		n.Propose(0, newWrites(t, 2, fillsLimit))
		assert.Equal(t, []any{1, 1, false}, []any{n.Proposed(), n.Waiting(), n.CanPropose()})
		n.finishAll(0, status)
		assert.Equal(t, fakeClients{want}, n.answers)
		assert.T(t, n.CanPropose(), status)
	}
}

func TestLaggingMemberPausesLargeWrites(t *testing.T) {
	n, now, lagging := newFakeNode(t, store.Config{}), int64(time.Hour), RoundTrips{Lag: time.Second}
	n.Propose(now, newWrites(t, 2, fillsLimit))
	n.NoteLinks(now, 3, lagging)
	now += int64(stragglerPause)
	n.NoteLinks(now, 3, lagging) // the pause counts from the end of the open write
	n.finishAll(now, consensus.OK)
	assert.T(t, !n.CanPropose())

	small := newWrites(t, 1, 0)
	n.Propose(now, small)
	assert.Equal(t, 1, len(n.entries))
	assert.Equal(t, small[0].Mutation, n.entries[0].mutation)

	n.NoteLinks(now+int64(stragglerPause), 3, lagging)
	assert.T(t, n.CanPropose())
}

func TestOnlyBacklogSlowsUploads(t *testing.T) {
	n, now := newFakeNode(t, store.Config{}), int64(time.Hour)
	for _, hasBacklog := range []bool{false, true} {
		n.Propose(now, newWrites(t, 1, fillsLimit))
		assert.Equal(t, hasBacklog, n.NoteLinks(now, 3, RoundTrips{Quorum: time.Second, Slowest: time.Second}))
		assert.Equal(t, hasBacklog, n.HaveFilledLinks(now))
	}
}

func TestBacklogExplainsShortQueues(t *testing.T) {
	n, now := newFakeNode(t, store.Config{}), int64(time.Hour)
	n.Propose(now, newWrites(t, 2, fillsLimit))
	trips := RoundTrips{Distance: 80 * time.Millisecond, Quorum: 200 * time.Millisecond, Slowest: 250 * time.Millisecond}
	assert.T(t, !n.NoteLinks(now, 3, trips))
	assert.T(t, n.HaveFilledLinks(now))
	assert.T(t, !n.HaveFilledLinks(now+int64(congestionEcho)))
}

func TestDistanceAllowsMoreWrites(t *testing.T) {
	n := newFakeNode(t, store.Config{})
	n.NoteLinks(0, 3, RoundTrips{Distance: time.Millisecond})
	n.Propose(0, newWrites(t, maxOpen, 0))
	assert.Equal(t, openLimitFor(time.Millisecond), n.Proposed())
}

// A long delay is distance, and opens the in-flight limit, unless other nodes have filled the log meanwhile.
func TestLimitCountsWritesOfOtherNodes(t *testing.T) {
	for othersWrites, want := range map[int]int{2: 2, 20: 1} {
		n := newFakeNode(t, store.Config{})
		n.NoteLinks(0, 3, RoundTrips{})
		n.Propose(0, newWrites(t, 3, fillsLimit))
		for range othersWrites {
			n.NoteApplied(fillsLimit)
		}
		now := int64(100 * time.Millisecond)
		n.finishAll(now, consensus.OK)
		n.Propose(now, nil)
		assert.Equal(t, want, n.Proposed(), othersWrites)
	}
}

func TestDisksOpenTheLimit(t *testing.T) {
	n := newFakeNode(t, store.Config{})
	n.apply(mustSet(t, ctl.Journals, "a"))
	n.saved, _ = n.apply(mustSet(t, ctl.Durable, ctl.DurableOn))
	n.disks.Update()

	n.Propose(0, newWrites(t, 2, fillsLimit))
	n.finishAll(0, consensus.OK)
	n.WakeWhenSaved(func() int64 { return 0 })
	assert.Equal(t, []any{0, false}, []any{n.wakeUps, n.CanPropose()})

	n.saved = n.answers[0].rev
	n.disks.Update()
	assert.Equal(t, 1, n.wakeUps)
	n.Propose(0, nil)
	assert.Equal(t, 1, n.Proposed())
}

// The time in the queue counts for the timeout of consensus only while no write is applied.
func TestMovingQueueLeavesTimeForConsensus(t *testing.T) {
	const now = int64(4 * time.Second)
	for status, want := range map[consensus.Status]int64{consensus.OK: now, consensus.Unknown: 0} {
		n := newFakeNode(t, store.Config{})
		n.Propose(0, newWrites(t, 2, fillsLimit))
		n.finishAll(now, status)
		n.Propose(now, nil)
		assert.Equal(t, want, n.entries[0].since, status)
	}
}

func TestEndAnswersAllWrites(t *testing.T) {
	n, ps := newFakeNode(t, store.Config{}), newWrites(t, 3, fillsLimit)
	n.Propose(0, ps[:2])
	n.End(ps[2:])
	assert.Equal(t, fakeClients{{2, 0, api.ErrReadonly}, {1, 0, api.ErrReadonly}, {0, 0, api.ErrOutcomeUnknown}}, n.answers)
}

// Whether a write succeeds, fails, expires or is refused, it gets one answer and returns all that it took.
func TestRandomWritesLeaveNothingBehind(t *testing.T) {
	modeltest.Run(t, 10, func(t *testing.T, seed uint64) {
		r, n := rand.New(rand.NewPCG(seed, 1)), newFakeNode(t, store.Config{MaxBytes: 3 * fillsLimit / 2})
		n.queue.maxBytes = 20 * fillsLimit
		now, sent := int64(time.Hour), 0
		for turn := 0; turn < 50 || n.Waiting()+n.Proposed() > 0; turn++ {
			var ps []api.Proposal
			if turn < 50 {
				ps = newWrites(t, r.IntN(30), 2*fillsLimit>>r.IntN(14))
			}
			for i := range ps {
				ps[i].Tag, ps[i].Author = uint64(sent+i), fmt.Sprint("user", turn%3)
			}
			sent += len(ps)

			n.Propose(now, ps)
			now += r.Int64N(int64(time.Second))
			n.Expire(now)
			n.NoteLinks(now, 3, RoundTrips{Lag: time.Duration(r.IntN(2)) * time.Second})
			if r.IntN(2) == 0 {
				n.finishAll(now, []consensus.Status{consensus.OK, consensus.Unknown, consensus.Readonly}[r.IntN(3)])
			}
		}

		answered := make([]int, sent)
		for _, a := range n.answers {
			answered[a.tag]++
		}
		assert.Equal(t, slices.Repeat([]int{1}, sent), answered)
		assert.T(t, n.large.IsEmpty())
		assert.Equal(t, make([]int, 5), []int{n.openBytes, n.exempt, n.queue.bytes, len(n.queue.flows), int(n.quotas.tree.adds)})
	})
}

// A transaction whose ranges would hold up the nodes is refused, and never reaches the log.
func TestCostlyRangesAreNotProposed(t *testing.T) {
	n := newFakeNode(t, store.Config{})
	step := store.Step{Kind: store.DelRange, Path: "/d", From: strings.Repeat("a.", 2000)}
	m, err := store.EncodeTxn(slices.Repeat([]store.Step{step}, 5))
	assert.Equal(t, nil, err)
	n.Propose(0, []api.Proposal{{Mutation: m, To: new(someone)}})
	assert.T(t, len(n.entries) == 0 && len(n.answers) == 1 && errors.Is(n.answers[0].err, store.ErrRanges), n.answers)
}
