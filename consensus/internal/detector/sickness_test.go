package detector

import (
	"testing"

	"github.com/bmizerany/assert"
)

// stall delays the answers of the members for a time, after which they all arrive.
func (d trio) stall(millis int64, members ...*Peer) {
	links, begun := []link{prompt, prompt}, d.now
	for _, p := range members {
		links[p.id[0]-'b'] = dead
	}
	d.pass(millis, links...)
	for _, p := range members {
		for at := begun; at < d.now; at += 10 * ms {
			p.NoteAnswer(at)
		}
	}
}

func (d trio) stutter(seconds int, members ...*Peer) {
	for range 4 * seconds {
		d.pass(200, prompt, prompt)
		d.stall(50, members...)
	}
}

func (d trio) secondsUntilForgiven() (n int) {
	for ; d.own.Complaints != nil; n++ {
		d.pass(1000, prompt, prompt)
	}
	return n
}

func TestOnePauseIsNoSickness(t *testing.T) {
	for before := int64(3000); before < 4200; before += 100 {
		d := newTrio()
		d.pass(before, prompt, prompt)
		d.stall(5000, d.c)
		d.stutter(1, d.c) // its backlog
		d.pass(10_000, prompt, prompt)
		assert.Equal(t, []string(nil), d.own.Complaints, before)
	}
}

// Most lost packets cost milliseconds, and some a timeout of TCP.
func TestShortDelaysCountNextToOnePause(t *testing.T) {
	for pause, want := range map[int64][]string{0: nil, 200: {"c"}} {
		d := newTrio()
		d.pass(4000, prompt, prompt)
		d.stall(pause, d.c)
		for range 6 {
			d.pass(1120, prompt, prompt)
			d.stall(10, d.c)
		}
		d.pass(100, prompt, prompt)
		assert.Equal(t, want, d.own.Complaints, pause)
	}
}

func TestNoComplaintIfAllAreLate(t *testing.T) {
	d := newTrio()
	d.stutter(20, d.b, d.c)
	assert.Equal(t, []string(nil), d.own.Complaints)
}

// A member that sends large values is late through no fault of its own. But its excuse must not make
// another member, which is just as late, look worse.
func TestExcusedDelays(t *testing.T) {
	for name, c := range map[string]struct {
		late, excused string // a letter for each member
		want          []string
	}{
		"the late member sends":          {"c", "c", nil},
		"all are late, and one sends":    {"bc", "b", nil},
		"only the prompt member is busy": {"c", "b", []string{"c"}},
	} {
		d := newTrio()
		for range 80 {
			d.pass(200, prompt, prompt)
			links, begun := []link{prompt, prompt}, d.now
			for _, id := range c.late {
				links[id-'b'] = dead
			}
			d.pass(50, links...)
			d.peers[c.excused[0]-'a'].ExcuseDelay()
			for _, id := range c.late {
				d.peers[id-'a'].NoteAnswer(begun)
			}
		}
		assert.Equal(t, c.want, d.own.Complaints, name)
	}
}

func TestCleanTimeDoublesWithEachRelapse(t *testing.T) {
	d := newTrio()
	check := func(clean int) {
		d.stutter(10, d.c)
		took := d.secondsUntilForgiven() // the late time itself counts for about 6 s more
		assert.T(t, took > clean+3 && took < clean+9, took, clean)
	}
	for _, clean := range []int{20, 40, 81, 161, 323, 323} {
		check(clean)
	}
	d.pass(330_000, prompt, prompt)
	check(20)
}

func TestSicknessNeedsAQuorum(t *testing.T) {
	d := newTrio()
	d.stutter(5, d.c)
	assert.Equal(t, []string{"c"}, d.own.Complaints)
	assert.T(t, !d.c.IsSick(), "the link alone may be bad")

	d.b.SetReport(Report{Hears: []string{"a", "c"}, Troubles: Troubles{Complaints: []string{"c"}}})
	d.c.SetReport(Report{Hears: []string{"a", "b"}, Paces: Paces{}.with(0, Slow).with(1, Awaited)})
	assert.T(t, d.c.IsSick())
	assert.Equal(t, []Pace{Quick, Quick, Slow}, []Pace{d.self.Pace(), d.b.Pace(), d.c.Pace()})

	d.pass(1000, dead, prompt)
	assert.T(t, d.c.IsSick(), "c still hears b")
	d.c.SetReport(Report{Hears: []string{"a"}})
	assert.T(t, !d.c.IsSick() && d.c.Status().Late, "the quorum needs it")
}

func TestAtMostAMinorityIsSick(t *testing.T) {
	d := newTrio()
	d.stutter(5, d.b)
	d.stutter(12, d.c)
	assert.Equal(t, []string{"c"}, d.own.Complaints)

	d.b.SetReport(Report{Troubles: Troubles{Complaints: []string{"a", "c"}}})
	d.c.SetReport(Report{Troubles: Troubles{Complaints: []string{"a"}}})
	assert.T(t, d.self.IsSick() != d.c.IsSick())
}

func TestSlowDiskIsSickness(t *testing.T) {
	for took, want := range map[[2]int64][]string{{1, 200}: {"c"}, {1, 30}: nil, {150, 200}: nil} {
		d, others := newTrio(), []trio{newTrio(), newTrio()}
		for range 6 {
			for i, other := range others {
				other.NoteSyncs(3, 3*took[i]*ms)
				other.Judge(Load{})
				d.peers[1+i].SetReport(Report{Hears: []string{"a"}, Troubles: other.own.Troubles})
			}
			d.pass(1000, prompt, prompt)
		}
		assert.Equal(t, want, d.own.Complaints, took)
	}
}

func TestTroublesSurviveTheWire(t *testing.T) {
	for _, sent := range []Troubles{{}, {Deaf: []byte{0, 63}}, {[]byte{1}, 1<<40 - 1, []string{"a", "é"}},
		{Deaf: []byte{1}, LateSyncs: 1}, {Deaf: []byte{1}, Complaints: []string{"a"}}} {
		assert.Equal(t, sent, DecodeTroubles(sent.Encode()))
	}
	assert.Equal(t, Troubles{Deaf: []byte{1}}, DecodeTroubles([]byte{1, separator, 0x80}))
}

func TestStartIsNoSickness(t *testing.T) {
	d := newTrio()
	d.stutter(3, d.c)
	d.pass(5000, prompt, prompt)
	assert.Equal(t, []string(nil), d.own.Complaints)
}
