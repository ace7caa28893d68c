package detector

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestCompareRTTs(t *testing.T) {
	const margin = 2
	near, zone := RTT{Usual: 3, Base: 1}, RTT{Usual: 30, Base: 30}
	for _, tt := range []struct {
		x, nearest RTT
		exp        Pace
	}{
		{RTT{3, 1}, near, Quick},
		{RTT{5, 1}, near, Quick},
		{RTT{6, 1}, near, Slow},
		{RTT{30, 30}, near, Far},
		{RTT{38, 30}, near, Far},
		{RTT{39, 30}, near, Slow},
		{RTT{35, 35}, zone, Quick},
		{RTT{36, 35}, zone, Slow},
		{RTT{70, 70}, zone, Far},
		{RTT{75, 70}, zone, Slow},
	} {
		assert.Equal(t, tt.exp, compareRTTs(tt.x, tt.nearest, margin), tt.x, tt.nearest)
	}
}

func TestOnePauseChangesNoResponseTime(t *testing.T) {
	var times roundTrips
	for i := range 40 {
		times.add(int64(10 + i%3))
		if i == 20 {
			times.add(5000)
		}
		usual := times.RTT
		assert.T(t, i < 3 || usual == RTT{Usual: 11, Base: 10}, i, usual)
	}
}

// TestWhatSlowMembersSay: a slow member takes the others for slow, because of its own stops. That
// has no effect. If two members say it of each other, the way between them is slow, and both count
// as slow.
func TestWhatSlowMembersSay(t *testing.T) {
	d := New(Config{Self: "a", Fill: DefaultFill})
	a, b, c := d.self, d.AddPeer("b"), d.AddPeer("c")
	d.SetGroups([]*Group{NewGroup(d.peers)})
	b.SetLinked(true)
	c.SetLinked(true)
	b.rating.pace = Slow
	b.SetReport(Report{Hears: []string{"a", "c"}, Paces: Paces{}.with(0, Slow).with(1, Slow)})
	c.SetReport(Report{Hears: []string{"a", "b"}, Paces: Paces{}.with(1, Slow)})
	assert.Equal(t, []Pace{Quick, Slow, Quick}, []Pace{a.Pace(), b.Pace(), c.Pace()})

	b.SetReport(Report{Hears: []string{"a", "c"}, Paces: Paces{}.with(0, Slow)})
	c.SetReport(Report{Hears: []string{"a", "b"}})
	assert.Equal(t, []Pace{Slow, Slow, Quick}, []Pace{a.Pace(), b.Pace(), c.Pace()})
}
