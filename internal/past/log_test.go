package past_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// readLog returns the revision and the path of the changes in all pages.
func readLog(t *testing.T, r *past.Reader, q past.LogQuery, who *rights.User) (changes []string, pages int) {
	t.Helper()
	for more := true; more; pages++ {
		page, err := r.Log(t.Context(), q, who)
		assert.Equal(t, nil, err)
		assert.T(t, len(page.Changes) > 0 || !page.More, "an empty page shows where hidden changes are")
		for _, c := range page.Changes {
			changes = append(changes, fmt.Sprint(c.Rev, c.Path))
		}
		more, q.LogFilter = page.More, q.After(page)
	}
	return changes, pages
}

// The log has each change that the user may read once, wherever the history ends.
func TestLog(t *testing.T) {
	testenv.SkipIfRace(t)
	modeltest.Run(t, 200, func(t *testing.T, seed uint64) {
		rnd := rand.New(rand.NewPCG(seed, 3))
		n := pasttest.NewNode(t, 1+rnd.IntN(40))
		rules := "read /**\n" + rightstest.RandomRules(rnd)
		who, err := rights.Parse("deploy", []byte(rules))
		assert.Equal(t, nil, err)
		timeOf := func(rev int64) time.Time { return noon.Add(time.Duration(rev) * time.Minute) }
		for rev := int64(2); rev <= 30; rev++ {
			n.Commit(timeOf(rev), rightstest.RandomSteps(rnd)...)
		}

		from, to := 2+rnd.Int64N(10), 15+rnd.Int64N(16)
		var want []string
		for _, ev := range slices.Backward(n.All.Events(from, to, nil)) {
			visible := rightstest.Rules(rules).Visible([]store.Step{{Kind: store.Set, Path: ev.Path}})
			if len(visible) > 0 {
				want = append(want, fmt.Sprint(ev.Seqn, ev.Path))
			}
		}
		for _, f := range []proto.LogFilter{{From: from, To: to}, {Since: timeOf(from), Until: timeOf(to)}} {
			got, _ := readLog(t, past.New(n.Store, n), past.LogQuery{Path: "/", LogFilter: f}, who)
			assert.Equal(t, want, got)
		}

		// The same holds wherever the steps of a search end.
		var got []string
		step := past.LogStep{
			Changes: 1 + rnd.IntN(3), Time: time.Duration(rnd.IntN(2)) * time.Hour, Keeps: func(string) bool { return true },
		}
		for next := to + 1; next > 0; {
			var page *proto.LogPage
			q := past.LogQuery{Path: "/", LogFilter: proto.LogFilter{From: from, To: next - 1}}
			n.Asked.Store(0)
			page, next, err = past.New(n.Store, n).StepLog(t.Context(), q, who, step)
			assert.Equal(t, nil, err)
			assert.T(t, step.Time > 0 || n.Asked.Load() <= 1, "the search went on after its time")
			for _, c := range page.Changes {
				got = append(got, fmt.Sprint(c.Rev, c.Path))
			}
		}
		assert.Equal(t, want, got)
	})
}

func TestLogContinuesWithinARevision(t *testing.T) {
	n := pasttest.NewNode(t, 10_000)
	for range 7 {
		var steps []store.Step
		for i := range 500 {
			steps = append(steps, store.Step{Kind: store.Set, Path: fmt.Sprintf("/a/%0200d", i), Rev: store.Clobber})
		}
		n.Commit(noon, steps...)
	}
	n.Set(noon, "/ab", "")
	got, pages := readLog(t, past.New(n.Store, nil), past.LogQuery{Path: "/a"}, nil)
	distinct := slices.Compact(slices.Sorted(slices.Values(got)))
	assert.Equal(t, []int{2, 3500, 3500}, []int{pages, len(got), len(distinct)})
}

func TestLogOfGlobWithQuestionMark(t *testing.T) {
	for _, history := range []int{1, 100} {
		n := pasttest.NewNode(t, history)
		for _, path := range []string{"/db1/host", "/db12/host", "/db2/host", "/db2/port"} {
			n.Set(noon, path, "")
		}
		got, _ := readLog(t, past.New(n.Store, n), past.LogQuery{Path: "/db?/host"}, nil)
		assert.Equal(t, []string{"4/db2/host", "2/db1/host"}, got, history)
	}
}

func TestLogSaysWhatItLacks(t *testing.T) {
	n := pasttest.NewNode(t, 1)
	for range 20 {
		n.Set(noon, "/a", "")
	}
	n.First, n.Lacks = 3, 6
	r, q := past.New(n.Store, n), past.LogQuery{Path: "/b"}
	page, err := r.Log(t.Context(), q, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{"the journal of the node lacks the changes after revision 5, up to 6"}, page.Missing)
	assert.Equal(t, int64(4), page.First)

	_, err = r.Log(t.Context(), q, &rights.User{Name: "ann"})
	assert.T(t, errors.Is(err, rights.ErrDenied), err)
}

// slowJournal takes a while for each revision.
type slowJournal struct{ *pasttest.Node }

func (j slowJournal) Log(ctx context.Context, q past.LogQuery) (*past.LogPart, error) {
	time.Sleep(past.LogPause / 4)
	return j.Node.Log(ctx, q)
}

// On request a long search sends pages before it has found a change. Released clients cannot
// continue after those, and get none.
func TestLogPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pasttest.NewNode(t, 1)
		rev := n.Set(noon, "/a", "")
		for range 40 {
			n.Set(noon, "/other", "")
		}
		r := past.New(n.Store, slowJournal{n})
		got, pages := readLog(t, r, past.LogQuery{Path: "/a"}, nil)
		assert.Equal(t, []string{fmt.Sprint(rev, "/a")}, got)
		assert.Equal(t, 1, pages)

		var found []proto.LogEntry
		for q, more := (past.LogQuery{Path: "/a", LogFilter: proto.LogFilter{Pauses: true}}), true; more; {
			began := time.Now()
			page, err := r.Log(t.Context(), q, nil)
			assert.Equal(t, nil, err)
			assert.T(t, time.Since(began) <= past.LogPause, time.Since(began))
			found, more, q.LogFilter = append(found, page.Changes...), page.More, q.After(page)
		}
		assert.T(t, len(found) == 1 && found[0].Rev == rev, found)
	})
}

// A user gets the reason of a revision with any of its files, from the history and from the journal.
func TestLogHasReasonsOnlyForReaders(t *testing.T) {
	for _, history := range []int{1, 100} {
		n := pasttest.NewNode(t, history)
		commit := func(reason string, paths ...string) int64 {
			var steps []store.Step
			for _, path := range paths {
				steps = append(steps, store.Step{Kind: store.Set, Path: path, Rev: store.Clobber})
			}
			m, err := store.EncodeTxn(steps)
			assert.Equal(t, nil, err)
			m, _ = origin.AddReason(n.View(), m, reason)
			return n.CommitMutation(m)
		}
		shared := commit("shared", "/hidden/a", "/app/a")
		commit("secret", "/hidden/a", ctl.DeletionMark("/app"))
		last := n.Set(noon, "/app/a", "")
		who, err := rights.Parse("ann", []byte("read /app/**\n"))
		assert.Equal(t, nil, err)

		got := make(map[int64]string)
		for q, more := (past.LogQuery{Path: "/", LogFilter: proto.LogFilter{To: last}}), true; more; {
			page, err := past.New(n.Store, n).Log(t.Context(), q, who)
			assert.Equal(t, nil, err)
			maps.Copy(got, page.Reasons)
			more, q.LogFilter = page.More, q.After(page)
		}
		assert.Equal(t, map[int64]string{shared: "shared"}, got)
	}
}
