package watchers

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

func mirrorIn(id string, state proto.Watcher_State) *proto.Watcher {
	return &proto.Watcher{Program: "shop[1]@" + id, Glob: "/config/**", Mirror: id, State: state}
}

func listOf(rows ...*proto.Watcher) *proto.Watchers { return &proto.Watchers{Rev: 7, Watchers: rows} }

func withSilentNode(list *proto.Watchers) *proto.Watchers {
	list.Silent = []*proto.SilentNode{{Addr: "n2:8046", Error: "refused"}}
	return list
}

// replay returns a Look that answers with the lists in turn, and then repeats the last one.
func replay(lists ...*proto.Watchers) Look {
	return func(context.Context, *proto.WatchersQuery) (*proto.Watchers, error) {
		list := lists[0]
		if len(lists) > 1 {
			lists = lists[1:]
		}
		return &proto.Watchers{Rev: list.Rev, Silent: list.Silent, Watchers: append([]*proto.Watcher(nil), list.Watchers...)}, nil
	}
}

func TestAwaitClaimsOnlyWhatMirrorsHaveConfirmed(t *testing.T) {
	current, behind := mirrorIn("a", proto.Watcher_CURRENT), mirrorIn("b", proto.Watcher_BEHIND)
	caughtUp, rejects := mirrorIn("b", proto.Watcher_CURRENT), mirrorIn("c", proto.Watcher_REJECTED)
	for name, c := range map[string]struct {
		lists   []*proto.Watchers
		outcome Outcome
		counts  Counts
	}{
		"nobody":      {[]*proto.Watchers{listOf()}, Nobody, Counts{}},
		"catches up":  {[]*proto.Watchers{listOf(current, behind), listOf(current, caughtUp)}, Confirmed, Counts{Current: 2}},
		"frozen":      {[]*proto.Watchers{listOf(current, behind)}, Pending, Counts{Current: 1, Behind: 1}},
		"rejected":    {[]*proto.Watchers{listOf(behind, rejects)}, Rejected, Counts{Behind: 1, Rejected: 1}},
		"plain watch": {[]*proto.Watchers{listOf(current, new(proto.Watcher))}, Unconfirmed, Counts{Current: 1, Plain: 1}},
		"vanishes":    {[]*proto.Watchers{listOf(current, behind), listOf(current)}, Unconfirmed, Counts{Current: 1, Gone: 1}},
		"plain watch ends": {
			[]*proto.Watchers{listOf(behind, new(proto.Watcher)), listOf(caughtUp)}, Unconfirmed, Counts{Current: 1, Plain: 1},
		},
		"moves": {
			[]*proto.Watchers{listOf(current, behind), listOf(current), listOf(current, caughtUp)}, Confirmed, Counts{Current: 2},
		},
		"silent node": {[]*proto.Watchers{withSilentNode(listOf(current))}, Unconfirmed, Counts{Current: 1}},
		"node is back": {
			[]*proto.Watchers{withSilentNode(listOf()), listOf(current)}, Confirmed, Counts{Current: 1},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			f, err := Await(ctx, replay(c.lists...), Change{Paths: []string{"/config"}, Rev: 7, Begun: time.Now()}, nil)
			assert.Equal(t, []any{c.outcome, c.counts, c.outcome == Pending}, []any{f.Outcome, f.Counts(), err != nil}, name)
		})
	}
}

// A mirror has no watch for a moment when it changes its node, or reads its files again.
func TestAwaitWaitsForAMirrorBetweenTwoWatches(t *testing.T) {
	const never = time.Hour
	for _, c := range []struct {
		leaves, returns time.Duration // relative to the change
		want            Outcome
		takes           time.Duration
	}{
		{-50 * time.Millisecond, 200 * time.Millisecond, Rejected, 200 * time.Millisecond},
		{-250 * time.Millisecond, never, Confirmed, 800 * time.Millisecond},
		{-2 * time.Second, never, Confirmed, 0},
		{0, never, Unconfirmed, returnTime},
	} {
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			look := func(_ context.Context, q *proto.WatchersQuery) (*proto.Watchers, error) {
				list, gone := listOf(mirrorIn("a", proto.Watcher_CURRENT)), mirrorIn("b", proto.Watcher_GONE)
				if gone.SinceMs = (time.Since(begun) - c.leaves).Milliseconds(); time.Since(begun) >= c.returns {
					list.Watchers = append(list.Watchers, mirrorIn("b", proto.Watcher_REJECTED))
				} else if gone.SinceMs < q.GoneMs {
					list.Watchers = append(list.Watchers, gone)
				}
				return list, nil
			}
			f, err := Await(t.Context(), look, Change{Paths: []string{"/config"}, Rev: 7, Begun: begun}, nil)
			assert.Equal(t, []any{nil, c.want, c.takes}, []any{err, f.Outcome, time.Since(begun)}, c)
		})
	}
}

func TestMergeKeepsTheYoungestOpenWatchOfAMirror(t *testing.T) {
	row := func(user string, state proto.Watcher_State, age int64) *proto.Watcher {
		return &proto.Watcher{User: user, Mirror: "m", State: state, AgeMs: age}
	}
	moved, other, plain := row("u", proto.Watcher_CURRENT, 50), row("v", proto.Watcher_BEHIND, 1), new(proto.Watcher)
	got := Merge([]*proto.Watcher{row("u", proto.Watcher_BEHIND, 900), plain, moved, row("u", proto.Watcher_GONE, 5), other, plain})
	assert.Equal(t, []*proto.Watcher{moved, plain, other, plain}, got)
}

func TestSummarySumsUpALargeFleet(t *testing.T) {
	f := &Fleet{Rev: 9, Outcome: Rejected}
	for i := range 10_000 {
		f.Watchers = append(f.Watchers, &proto.Watcher{
			Program: fmt.Sprintf("shop[%d]@web%03d", i, i%500), Glob: "/c", State: proto.Watcher_CURRENT, Rev: int64(9 + i%3),
		})
	}
	f.Watchers = append(f.Watchers, &proto.Watcher{Addr: "10.0.0.7", Glob: "/c"},
		&proto.Watcher{Program: "a[b][12]@h", Glob: "/c", State: proto.Watcher_REJECTED, Rev: 4, Message: "no", SinceMs: 30})

	s := f.Summary(false, 0)
	assert.Equal(t, []Row{
		{Count: 1, Program: "a[b]", PID: 12, Hosts: []string{"h"}, HostCount: 1, Glob: "/c", State: "rejected", Rev: 4, Message: "no", SinceMS: 30},
		{Count: 1, Hosts: []string{"10.0.0.7"}, HostCount: 1, Glob: "/c"},
		{
			Count: 10_000, Program: "shop", Hosts: []string{"web000", "web001", "web002", "web003", "web004"}, HostCount: 500,
			Glob: "/c", State: "current", Rev: 9,
		},
	}, s.Rows)
	assert.Equal(t, []any{10_002, Counts{Current: 10_000, Rejected: 1, Plain: 1}}, []any{s.Programs, s.Counts})

	each := f.Summary(true, 10)
	assert.Equal(t, []int{10, 9_992, 1}, []int{len(each.Rows), each.MoreRows, each.Rows[9].Count})
}
