package health

import (
	"slices"
	"strings"
	"testing"

	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
)

// network says whether one member does not hear another.
type network struct {
	size int
	deaf [5][5]bool
}

func (w *network) linked(a, b int) bool { return !w.deaf[a][b] && !w.deaf[b][a] }

func (w *network) links(a int) (n int) {
	for b := range w.size {
		if w.linked(a, b) {
			n++
		}
	}
	return n
}

// viewOf returns the facts of one member, as consensus reports them.
func (w *network) viewOf(self int) Facts {
	f := healthy(w.size)
	st := f.Status
	st.ID, st.Member, st.Hears = st.Members[self].ID, true, hearing{}
	st.Addr = f.Addrs[st.ID]
	for a := range st.Members {
		m := &st.Members[a]
		m.Suspect, m.Links = !w.linked(self, a), 0
		heard := []string{}
		for b, other := range st.Members {
			if a == b || w.linked(a, b) && (!w.deaf[self][a] || !w.deaf[self][b]) {
				m.Links++
			}
			if a != b && !w.deaf[a][b] {
				heard = append(heard, other.ID)
			}
		}
		if w.deaf[self][a] {
			m.HeardMS = 5000
		} else {
			st.Hears[m.ID] = heard
		}
	}
	return f
}

// Each link among three members fails in either direction or both. Among five, each set of links
// fails in both directions, and in one.
func TestAllPatternsOfBrokenLinks(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	try := func(size, up, down int) {
		w, bit := &network{size: size}, 1
		for a := range size {
			for b := range a {
				w.deaf[a][b], w.deaf[b][a], bit = up&bit != 0, down&bit != 0, bit<<1
			}
		}
		w.checkSingleViews(t)
		w.checkCombinedView(t)
	}
	for pattern := range 1 << 6 {
		try(3, pattern&7, pattern>>3)
	}
	for pattern := range 1 << 10 {
		try(5, pattern, pattern)
		try(5, pattern, 0)
	}
}

// One node may take a member for lost only if it has no word of it.
func (w *network) checkSingleViews(t *testing.T) {
	for self := range w.size {
		f := w.viewOf(self)
		v := Assess(f)
		if (v.State() == Well) != (w.deaf == [5][5]bool{}) {
			t.Fatalf("%v at %d: %s", w, self, v)
		}
		silent := slices.IndexFunc(v, func(f Finding) bool { return f.Cause.Name == "silent" })
		for a, m := range f.Status.Members {
			for witness := range w.size {
				if silent >= 0 && !w.deaf[self][witness] && !w.deaf[witness][a] && strings.Contains(v[silent].Why, f.Addrs[m.ID]) {
					t.Fatalf("%v at %d: %s", w, self, v)
				}
			}
		}
	}
}

func (w *network) checkCombinedView(t *testing.T) {
	f, want := w.viewOf(0), Down
	var all []*proto.Status
	for a := range w.size {
		all = append(all, w.viewOf(a).Status)
		if w.links(a) > w.size/2 {
			want = AtRisk
		}
	}
	if w.deaf == [5][5]bool{} {
		want = Well
	}
	f.Others = all[1:]
	v := Assess(f)
	if v.State() != want || len(v) != 1 || strings.Contains(v.String(), "replace") {
		t.Fatalf("%v: %s; want %s", w, v, want)
	}
	if want != AtRisk {
		return
	}

	hasQuorum := func(a int) bool { return w.links(a) > w.size/2 }
	for a, st := range all {
		isSick := !hasQuorum(a)
		for b := range w.size {
			isSick = isSick || !w.linked(a, b) && hasQuorum(b)
		}
		if isSick != strings.Contains(v[0].Why, st.Addr) {
			t.Fatalf("%v: %s; is %s sick: %t", w, v, st.Addr, isSick)
		}
	}
	slices.Reverse(all)
	f.Status, f.Others = all[0], all[1:]
	if other := Assess(f); !slices.Equal(v, other) {
		t.Fatalf("%v: the order of the nodes matters: %s, %s", w, v, other)
	}
}
