package compare

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Each word is a round, with a digest for the nodes a, b and so on, or "-" for no answer. The nodes
// after the members are followers. "!a" says that a has ended.
func TestVerdicts(t *testing.T) {
	for _, c := range []struct {
		members               int
		events, odd, disputed string
	}{
		{3, "111 22- 3--", "", ""},
		{3, "211", "a", ""},
		{3, "211 111", "", ""},
		{3, "211 -11", "a", ""},
		{3, "211 21-", "a", "ab"},
		{3, "211 21- !a", "", ""},
		{3, "123", "", "abc"},
		{3, "21- 2--", "", "ab"},
		{3, "21- -11", "", "a"},
		{3, "21- 211", "a", ""},
		{3, "211222", "adef", ""},
		{3, "2112 2--2", "ad", ""},
		{1, "12", "", "ab"},
		{1, "12 11", "", ""},
		{5, "211--", "", "abc"},
		{5, "211-- -11--", "", "abc"},
		{5, "22111", "ab", ""},
	} {
		var s proto.TreeStatus
		for rev, event := range strings.Fields(c.events) {
			if id, ended := strings.CutPrefix(event, "!"); ended {
				s = forget(s, func(n proto.NodeName) bool { return n.ID == id })
				continue
			}
			r := round{Rev: int64(rev), Quorum: c.members/2 + 1}
			for i, sum := range event {
				if sum != '-' {
					node := proto.NodeName{ID: string(rune('a' + i))}
					r.Votes = append(r.Votes, vote{node, i < c.members, answer{Digest: uint32(sum)}})
				}
			}
			s = judge(s, r)
		}
		if idsOf(s.Odd) != c.odd || idsOf(s.Disputed) != c.disputed {
			t.Errorf("%+v: got %+v", c, s)
		}
	}
}

func idsOf(nodes []proto.NodeName) (ids string) {
	for _, n := range nodes {
		ids += n.ID
	}
	return ids
}

func storeOf(t testing.TB, cfg store.Config, files ...store.File) *store.Store {
	t.Helper()
	st, err := store.Restore(cfg, 9, 9, slices.Values(files))
	if err != nil {
		t.Fatal(err)
	}
	return st
}

func quickDigest(v store.View) uint32 { return digest(v, func(time.Duration) bool { return true }) }

func TestDigestCoversWholeFiles(t *testing.T) {
	var sums []uint32
	for i, change := range []func(*store.File){
		func(*store.File) {},
		func(f *store.File) { f.Path = "/b" },
		func(f *store.File) { f.Path = ctl.Sessions + "/a" },
		func(f *store.File) { f.Path = ctl.Sessions + "/b" },
		func(f *store.File) { f.Value[0]++ },
		func(f *store.File) { f.Value = append(make([]byte, blockBytes), 1) },
		func(f *store.File) { f.Value = append(make([]byte, blockBytes), 2) },
		func(f *store.File) { f.Fields[0]++ },
		func(f *store.File) { f.Rev++ },
		func(f *store.File) { f.Created++ },
		func(f *store.File) { f.Writes++ },
	} {
		f := store.File{Path: "/a", Value: []byte("v"), Fields: []byte("f"), Rev: 5, Created: 2, Writes: 2}
		change(&f)
		sum := quickDigest(storeOf(t, store.Config{}, f).View())
		if slices.Contains(sums, sum) {
			t.Errorf("the digest misses change %d", i)
		}
		sums = append(sums, sum)
	}
	// Another result with the same method would raise an alarm in each upgrade.
	assert.Equal(t, "1 d3b15143", fmt.Sprintf("%d %08x", method, sums[0]^sums[2]^sums[5]))
}

// A node that is ahead has forgotten renewals, and has deleted and overwritten files since.
func TestPastRevisionHasSameDigest(t *testing.T) {
	st := storeOf(t, store.Config{History: 64}, store.File{Path: ctl.Format, Value: []byte("3"), Rev: 1})
	apply := func(kind store.StepKind, path string) {
		mutation, err := store.EncodeStep(&store.Step{Kind: kind, Path: path, Rev: store.Clobber})
		assert.Equal(t, nil, err)
		rev := st.View().Applied() + 1
		assert.Equal(t, nil, st.Apply([]store.Entry{{Seqn: rev, Mutation: mutation}}, rev, nil)[0])
	}
	const session = ctl.Sessions + "/s"
	for _, path := range []string{"/a/b/c/d/e", "/f", session, session} {
		apply(store.Set, path)
	}
	rev, want := st.View().Applied(), quickDigest(st.View())

	apply(store.Del, "/a/b/c/d/e")
	for _, path := range append([]string{"/a", "/f", "/g"}, slices.Repeat([]string{session}, 50)...) {
		apply(store.Set, path)
	}
	past, err := st.At(rev)
	assert.Equal(t, nil, err)
	if _, renewed := past.Get(session); renewed == rev {
		t.Fatal("the store still has the renewal")
	}
	assert.Equal(t, want, quickDigest(past))
}

func comparerOf(st *store.Store) *Comparer {
	return New(&handshake.Identity{ID: "a"}, st, slog.New(slog.DiscardHandler))
}

func TestNoDigestOfAnotherState(t *testing.T) {
	c := comparerOf(storeOf(t, store.Config{}, store.File{Path: ctl.ID, Value: []byte("A"), Rev: 1}))
	for req, answers := range map[request]bool{
		{method, "A", 9}: true, {method + 1, "A", 9}: false, {method, "B", 9}: false, {method, "A", 8}: false,
	} {
		if _, err := c.digestFor(t.Context(), req); (err == nil) != answers {
			t.Errorf("%+v: %v", req, err)
		}
	}
}

func TestOddTreeIsLastResort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := comparerOf(storeOf(t, store.Config{}))
		assert.Equal(t, false, c.Withholds("b"))
		c.found.Odd = []proto.NodeName{{ID: "a"}}
		assert.Equal(t, true, c.Withholds("b"))
		time.Sleep(lastResort)
		assert.Equal(t, false, c.Withholds("b"))
		assert.Equal(t, true, c.Withholds("c"))
	})
}

func largeTree(t testing.TB, files, size int) *store.Store {
	all, value := make([]store.File, files), make([]byte, size)
	for i := range all {
		all[i] = store.File{Path: fmt.Sprintf("/app/%d/%d", i%1000, i), Value: value, Rev: 1}
	}
	return storeOf(t, store.Config{}, all...)
}

func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := comparerOf(largeTree(t, 100, 100_000)), time.Now()
		_, err := c.digestFor(t.Context(), request{method, "", 9})
		assert.Equal(t, nil, err)
		if work, paused := workFor(c.st.View().Totals()), time.Since(began); paused < 15*work || paused > 20*work {
			t.Errorf("pauses of %v for work of %v", paused, work)
		}

		assert.Equal(t, false, c.isDue(0, 0))
		time.Sleep(25 * time.Second)
		assert.Equal(t, true, c.isDue(6, 0))
		assert.Equal(t, true, c.isDue(0, 250*time.Millisecond))
		assert.Equal(t, false, c.isDue(0, 260*time.Millisecond))
	})
}

func BenchmarkDigest(b *testing.B) {
	for _, tree := range []struct{ files, size int }{{1_000_000, 64}, {100_000, 2000}, {2000, 100_000}} {
		b.Run(fmt.Sprint(tree.files, "x", tree.size), func(b *testing.B) {
			v := largeTree(b, tree.files, tree.size).View()
			for b.Loop() {
				quickDigest(v)
			}
			b.ReportMetric(float64(workFor(v.Totals())), "estimated-ns/op")
		})
	}
}
