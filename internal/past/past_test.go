package past_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/past/pasttest"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

var noon = time.Date(2026, 10, 1, 12, 0, 0, 0, time.UTC)

// minutes returns a node with the revisions 2 to 20, one for each minute from 12:01 on. The history
// has the last five changes, and the journal begins with revision 4.
func minutes(t *testing.T) *pasttest.Node {
	n := pasttest.NewNode(t, 5)
	for i := 1; i < 20; i++ {
		n.Set(noon.Add(time.Duration(i)*time.Minute), "/a/x", fmt.Sprint("value ", i+1))
	}
	n.First = 4
	return n
}

func TestMoments(t *testing.T) {
	n := minutes(t)
	r, bare := past.New(n.Store, n), past.New(n.Store, nil)
	const early = "2026-10-01T12:02:59Z is before the history of this node, which begins at 2026-10-01T12:15:00Z; "
	for _, c := range []struct {
		name  string
		at    time.Duration // after noon
		rev   int64
		asked int32
		err   string // with the journal
	}{
		{"in the future", time.Hour, 20, 0, ""},
		{"at the latest change", 19 * time.Minute, 20, 0, ""},
		{"in the history", 17*time.Minute + time.Second, 18, 0, ""},
		{"at the first change of the history", 15 * time.Minute, 16, 0, ""},
		{"between the history and the change before", 15*time.Minute - time.Second, 15, 1, ""},
		{"in the journal", 9*time.Minute + time.Second, 10, 1, ""},
		{"at the first change of the journal", 3 * time.Minute, 4, 1, ""},
		{"before both", 3*time.Minute - time.Second, 0, 1, early + "the journal begins at 2026-10-01T12:03:00Z"},
	} {
		n.Asked.Store(0)
		rev, err := r.RevAt(t.Context(), noon.Add(c.at))
		assert.Equal(t, c.rev, rev, c.name, err)
		assert.Equal(t, c.asked, n.Asked.Load(), c.name)
		if c.err != "" {
			assert.Equal(t, c.err, err.Error(), c.name)
			assert.T(t, errors.Is(err, store.ErrTooLate), c.name)
			continue
		}
		v, err := r.View(t.Context(), rev, "/a/x")
		assert.Equal(t, nil, err, c.name)
		value, _ := v.Get("/a/x")
		assert.Equal(t, fmt.Sprint("value ", c.rev), string(value), c.name)
		_, err = bare.RevAt(t.Context(), noon.Add(c.at))
		assert.Equal(t, c.asked > 0, errors.Is(err, store.ErrTooLate), c.name)
	}

	_, err := bare.RevAt(t.Context(), noon.Add(3*time.Minute-time.Second))
	assert.Equal(t, early+"the node has no journal", err.Error())
	_, err = r.View(t.Context(), 3, "/a")
	assert.Equal(t,
		"revision 3 is before the history of this node, which begins at 2026-10-01T12:15:00Z; the journal begins at 2026-10-01T12:03:00Z",
		err.Error())
	for _, rev := range []int64{0, -1} {
		_, err = r.View(t.Context(), rev, "/a")
		assert.T(t, errors.Is(err, store.ErrTooLate), rev, err)
	}
	_, err = r.View(t.Context(), 21, "/a")
	assert.T(t, errors.Is(err, store.ErrFuture), err)
}

// A history from before changes had times does not answer.
func TestHistoryWithoutTimes(t *testing.T) {
	n := pasttest.NewNode(t, 5)
	for range 8 {
		n.Set(time.Time{}, "/x", "")
	}
	_, err := past.New(n.Store, nil).RevAt(t.Context(), noon)
	assert.Equal(t, "2026-10-01T12:00:00Z is before the history of this node; the node has no journal", err.Error())
	n.Set(noon, "/x", "")
	rev, err := past.New(n.Store, nil).RevAt(t.Context(), noon)
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(10), rev)
}

// All reads of random trees give the same answers as a store with the whole history.
func TestReadsLikeAHistory(t *testing.T) {
	testenv.SkipIfRace(t)
	modeltest.Run(t, 100, func(t *testing.T, seed uint64) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		n := pasttest.NewNode(t, 3)
		for i := range 40 {
			n.Commit(noon.Add(time.Duration(i)*time.Second), rightstest.RandomSteps(rnd)...)
		}

		r := past.New(n.Store, n)
		for range 5 {
			rev := 1 + rnd.Int64N(40)
			want, err := n.All.At(rev)
			assert.Equal(t, nil, err)
			for _, path := range shuffled(rnd, rightstest.Paths()) {
				v, err := r.View(t.Context(), rev, path)
				assert.Equal(t, nil, err)
				assert.Equal(t, describePath(want, path), describePath(v, path), seed, rev, path)
			}
			for _, glob := range shuffled(rnd, rightstest.Globs()) {
				v, err := r.View(t.Context(), rev, glob)
				assert.Equal(t, nil, err)
				assert.Equal(t, walk(t, want, glob), walk(t, v, glob), seed, rev, glob)
			}
		}
	})
}

func shuffled(r *rand.Rand, texts []string) []string {
	texts = slices.Clone(texts)
	r.Shuffle(len(texts), func(i, k int) { texts[i], texts[k] = texts[k], texts[i] })
	return texts
}

func describePath(v store.View, path string) string {
	value, rev := v.Get(path)
	size, _ := v.Stat(path)
	f, _ := v.File(path)
	text := fmt.Sprintf("%q %d %d %d %d %x", value, rev, size, f.Created, f.Writes, f.Fields)
	if names, err := v.Entries(path, 0); err == nil {
		text += strings.Join(slices.Collect(names), " ")
	}
	return text
}

func walk(t *testing.T, v store.View, glob string) (files []string) {
	g, err := store.CompileGlob(glob)
	assert.Equal(t, nil, err)
	v.Walk(g, func(path string, value []byte, rev int64) bool {
		files = append(files, fmt.Sprintf("%s %d %q", path, rev, value))
		return true
	})
	return files
}

// A walk comes in pages, so the journal is asked once. Later it is asked again.
func TestFilesAreKeptForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := minutes(t)
		r := past.New(n.Store, n)
		for _, read := range []struct {
			path  string
			asked int32
			after time.Duration
		}{
			{"/a/**", 1, 0},
			{"/a", 1, 20 * time.Second},
			{"/a/x", 1, 20 * time.Second},
			{"/ctl/link/a/**", 1, 0},
			{"/**", 2, 0},
			{"/b*", 2, 0},
			{"/a", 3, time.Minute},
		} {
			time.Sleep(read.after)
			_, err := r.View(t.Context(), 10, read.path)
			assert.Equal(t, nil, err)
			assert.Equal(t, read.asked, n.Asked.Load(), read.path)
		}
		time.Sleep(time.Minute)
	})
}

// A view of old files gets what the tree leaves of its limit, and at least a share of the limit.
func TestTooManyOldFiles(t *testing.T) {
	n := minutes(t)
	n.Set(noon, "/b/1", strings.Repeat("b", 2500))
	n.Set(noon, "/b/2", strings.Repeat("b", 2500))
	for range 8 {
		n.Set(noon, "/c", "")
	}

	r := past.New(n.Store, n)
	n.SetMaxBytes(n.Sizes().Bytes + 6000)
	_, err := r.View(t.Context(), 22, "/b")
	assert.Equal(t, nil, err)
	_, err = r.View(t.Context(), 23, "/b") // takes the place of the other one
	assert.Equal(t, nil, err)
	n.SetMaxBytes(n.Sizes().Bytes)
	_, err = r.View(t.Context(), 22, "/b")
	assert.Equal(t, past.ErrLarge, err)
	_, err = r.View(t.Context(), 22, "/b") // the first part is kept, and is not all
	assert.Equal(t, past.ErrLarge, err)
	_, err = r.View(t.Context(), 22, "/a")
	assert.Equal(t, nil, err)
}

// silent is a journal whose disk does not answer.
type silent struct{ past.Journal }

func (silent) Files(ctx context.Context, _ past.Wanted, _ func(store.File) bool) (string, error) {
	<-ctx.Done()
	return "", ctx.Err()
}

// However many clients read the past of a node whose journal hangs, each gets an answer soon, and
// other reads do not wait.
func TestJournalHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := minutes(t)
		r := past.New(n.Store, silent{n})
		begun := time.Now()
		results := make(chan error)
		for i := range 100 {
			go func() {
				_, err := r.View(t.Context(), int64(4+i%10), "/a")
				results <- err
			}()
		}

		for range 100 {
			err := <-results
			assert.T(t, errors.Is(err, context.DeadlineExceeded), err)
		}

		assert.T(t, time.Since(begun) < 30*time.Second, time.Since(begun))
		_, err := r.View(t.Context(), 18, "/a")
		assert.Equal(t, nil, err)
	})
}

// slow is a journal that makes progress for some time, and then answers or hangs.
type slow struct {
	past.Journal
	until time.Time
	hangs bool
}

func (j slow) Progress() int64 { return min(time.Now().Unix(), j.until.Unix()) }

func (j slow) Files(ctx context.Context, w past.Wanted, yield func(store.File) bool) (string, error) {
	if wait.Sleep(ctx, time.Until(j.until)); j.hangs {
		<-ctx.Done()
	}
	return j.Journal.Files(ctx, w, yield)
}

// A journal may take any time while it makes progress. Other requests wait for it.
func TestSlowJournal(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := minutes(t)
			j := slow{n, time.Now().Add(time.Hour), hangs}
			r := past.New(n.Store, j)
			results := make(chan error)
			for rev := range int64(2) {
				go func() {
					_, err := r.View(t.Context(), 5+rev, "/a")
					results <- err
				}()
			}
			for range 2 {
				err, late := <-results, time.Since(j.until)
				assert.Equal(t, hangs, err != nil, err)
				assert.T(t, late >= 0 && late < time.Minute, late)
			}
		})
	}
}

// A journal can have changes that a recovery has dropped. No read of the past shows them.
func TestDroppedChanges(t *testing.T) {
	n := pasttest.NewNode(t, 2)
	kept := n.Set(noon, "/a/x", "kept")
	dropped := n.Set(noon.Add(time.Minute), "/a/dropped", "")
	n.Commit(noon.Add(time.Minute), store.Step{Kind: store.Del, Path: "/a/dropped", Rev: store.Clobber})
	began := n.Commit(noon)
	n.Set(noon.Add(time.Hour), ctl.Lost, fmt.Sprint(kept, " ", began))
	for range 5 {
		n.Set(noon.Add(time.Hour), "/other", "")
	}
	r := past.New(n.Store, droppingJournal{n, dropped})

	_, err := r.View(t.Context(), dropped, "/a")
	assert.Tf(t, errors.Is(err, store.ErrTooLate), "a read of a lost revision: got %v, want too late", err)
	rev, err := r.RevAt(t.Context(), noon.Add(2*time.Minute))
	assert.Equal(t, nil, err)
	assert.Equal(t, kept, rev)
	rev, err = r.LastChange(t.Context(), "/a", nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, kept, rev)
}

// droppingJournal finds a dropped revision for each time.
type droppingJournal struct {
	past.Journal
	dropped int64
}

func (j droppingJournal) RevAt(context.Context, time.Time, int64) (int64, error) {
	return j.dropped, nil
}
