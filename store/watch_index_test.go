package store

import (
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// indexModel is an index of random watches, and the meaning of each glob as a regular expression.
type indexModel struct {
	t       *testing.T
	r       *rand.Rand
	x       watchIndex
	watches []*Watch
	means   []*regexp.Regexp
	heard   int // the watches that were notified of a path
}

// TestIndexModel opens and closes random watches. For each path it compares the notified watches
// with those whose glob matches.
func TestIndexModel(t *testing.T) {
	testenv.SkipIfRace(t)
	for seed := range uint64(8) {
		m := &indexModel{t: t, r: rand.New(rand.NewPCG(seed, 7))}
		for idx := range int64(200) {
			switch n := len(m.watches); {
			case m.r.IntN(100) == 0:
				m.close(n)
			case m.r.IntN(3) == 0:
				m.close(m.r.IntN(n/20 + 2))
			default:
				m.open(m.r.IntN(10))
			}
			m.offer(idx)
			m.checkTree()
		}
		m.close(len(m.watches))
		assert.T(t, m.x.empty())
		assert.T(t, m.heard > 100, m.heard)
	}
}

// text returns a random text that ok accepts. It has few different letters, so that many texts
// share a beginning.
func (m *indexModel) text(alphabet []string, ok func(string) bool) string {
	for {
		text := []string{"/", "/", "/ctl", "/ctl/"}[m.r.IntN(4)]
		for range m.r.IntN(8) {
			text += alphabet[m.r.IntN(len(alphabet))]
		}
		if ok(text) {
			return text
		}
	}
}

func (m *indexModel) open(n int) {
	for range n {
		glob := m.text([]string{"a", "b", "a", "/", "/", "?", "*", "**"}, func(s string) bool {
			_, err := CompileGlob(s)
			return err == nil
		})
		w := &Watch{glob: mustGlob(m.t, glob)}
		m.x.addWatch(w)
		m.watches, m.means = append(m.watches, w), append(m.means, toRegexp(glob))
	}
}

func (m *indexModel) close(n int) {
	for range min(n, len(m.watches)) {
		i := m.r.IntN(len(m.watches))
		m.x.removeWatch(m.watches[i])
		m.watches, m.means = slices.Delete(m.watches, i, i+1), slices.Delete(m.means, i, i+1)
	}
}

// notifyAll notifies the watches of all lanes of a change, without a budget.
func (x *watchIndex) notifyAll(t *testing.T, c change) {
	for i := range x.lanes {
		x.notify(&x.lanes[i], c, math.MaxInt/2)
		assert.Equal(t, change{}, x.lanes[i].search.change) // nothing of it is kept
	}
}

// offer notifies the index of a random path in entry idx, and checks that no watch is notified
// twice.
func (m *indexModel) offer(idx int64) {
	path := m.text([]string{"a", "b", "/"}, func(s string) bool { return s != "/" && CheckPath(s) == nil })
	m.x.notifyAll(m.t, change{path: path, idx: idx})
	for i, w := range m.watches {
		var want []int64
		if m.means[i].MatchString(path) {
			want = []int64{idx}
			m.heard++
		}
		if !slices.Equal(want, w.found) {
			m.t.Fatalf("%s hears of %s: %v, want %v", w.glob, path, w.found, want)
		}
		w.found = nil
	}
}

// checkTree checks that each glob with a wildcard is in the trie once, on the way through its
// tokens, and that no node is empty.
func (m *indexModel) checkTree() {
	stand := map[*watchGroup]bool{}
	for i := range m.x.lanes {
		for _, root := range []*globNode{&m.x.lanes[i].root, &m.x.lanes[i].ctlRoot} {
			if root.group != nil {
				m.checkBranch(root, "", stand)
			}
		}
	}
	wild := 0
	for tokens, g := range m.x.groups {
		assert.Equal(m.t, tokens, g.glob.tokens())
		assert.T(m.t, len(g.watches) > 0 && stand[g] == g.glob.hasWildcard(), tokens)
		if g.glob.hasWildcard() {
			wild++
		}
	}
	assert.Equal(m.t, len(stand), wild)
}

func (m *indexModel) checkBranch(b *globNode, way string, stand map[*watchGroup]bool) {
	assert.T(m.t, b.group != nil && !stand[b.group], way)
	stand[b.group] = true
	assert.T(m.t, strings.HasPrefix(b.group.glob.tokens(), way), b.group.glob, way)
	assert.Equal(m.t, len(b.keys), len(b.kids))
	for i, kid := range b.kids {
		assert.Equal(m.t, b.keys[i], kid.token)
		assert.T(m.t, b.kid(kid.token) == kid, "two of one token")
		m.checkBranch(kid, way+string([]byte{kid.token}), stand)
	}
}

// asked returns how many globs the last search compared with the path.
func (x *watchIndex) asked() (n int) {
	var count func(l *lane, b *globNode)
	count = func(l *lane, b *globNode) {
		if b.group != nil && b.lastVisit >= l.search.firstVisit {
			n++
		}
		for _, kid := range b.kids {
			count(l, kid)
		}
	}
	for i := range x.lanes {
		count(&x.lanes[i], &x.lanes[i].root)
	}
	return n
}

// A change is compared with a few globs only, however many there are.
func TestIndexAsksFew(t *testing.T) {
	testenv.SkipIfRace(t)
	for _, c := range []struct {
		form, path string
		most       int
	}{
		{"/idle-%d/**", "/idle-77/x", 10},
		{"/bench/idle-%d-*", "/bench/idle-77", 16},
		{"/*/idle-%d/x", "/bench/idle-77/y", 12},
		{"/*idle-%d", "/bench/idle-77", 3},
		{"/x?idle-%d", "/x/idle-77", 3},
		{"/**/idle-%d", "/bench/idle-77/idle-78", 14},
		{"/**/idle-%d/**", "/bench/idle-77/x", 13},
	} {
		var x watchIndex
		for i := range 10_000 {
			x.addWatch(&Watch{glob: mustGlob(t, fmt.Sprintf(c.form, i))})
		}
		x.notifyAll(t, change{path: c.path})
		assert.T(t, x.asked() <= c.most, c.form, x.asked())
	}
}

// Stars can match a path in many ways. The search must visit each node only once.
func TestIndexGoesOneWayOnce(t *testing.T) {
	var x watchIndex
	for n := range 60 {
		x.addWatch(&Watch{glob: mustGlob(t, "/**"+strings.Repeat("a**", n))})
	}
	w := &Watch{glob: mustGlob(t, "/**"+strings.Repeat("a**", 60))}
	x.addWatch(w)
	x.notifyAll(t, change{path: "/" + strings.Repeat("a", 100), idx: 5})
	assert.Equal(t, []int64{5}, w.found)
	search := &x.laneOf(&w.glob).search
	assert.T(t, cap(search.current)+cap(search.next) < 1000)
}
