package detector

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

const (
	ms   = int64(time.Millisecond)
	fill = int64(DefaultFill)
)

// link describes a member's answers in milliseconds: how often they arrive, and how old they are.
type link struct{ every, rtt int64 }

var prompt, jittery, dead = link{10, 1}, link{200, 300}, link{}

// trio is the detector of member a, next to b and c.
type trio struct {
	*Detector
	b, c *Peer
}

func newTrio() trio {
	d := trio{Detector: New(Config{Self: "a", Fill: DefaultFill, LagTime: DefaultLagTime})}
	d.b, d.c = d.AddPeer("b"), d.AddPeer("c")
	d.SetGroups([]*Group{NewGroup(d.peers)})
	d.SetTime(1000*ms, 0)
	for _, p := range d.peers[1:] {
		p.SetLinked(true)
		p.SetReport(Report{Hears: []string{"a"}})
	}
	return d
}

func (d trio) pass(millis int64, links ...link) {
	for range millis / 10 {
		d.SetTime(d.now+10*ms, 0)
		for i, l := range links {
			if p := d.peers[1+i]; l != dead && d.now/ms%l.every == 0 {
				p.NoteMessage()
				p.NoteAnswer(d.now - l.rtt*ms)
			}
		}
		d.ReviewHearing()
		d.Judge(Load{})
	}
}

func TestDeathOnQuietNetwork(t *testing.T) {
	d := newTrio()
	d.pass(1000, prompt, prompt)
	d.pass(70, prompt, dead)
	assert.T(t, d.c.IsHealthy())
	d.pass(10, prompt, dead)
	assert.T(t, d.c.IsSuspect() && d.c.IsSurelyPartitioned())
	assert.Equal(t, fill, d.c.OwnerWait())

	d.pass(80, dead, dead)
	assert.T(t, d.b.IsSuspect() && d.self.IsPartitioned())
}

func TestOneMemberLengthensNoTimeout(t *testing.T) {
	d := newTrio()
	d.pass(10_000, prompt, jittery)
	assert.Equal(t, fill, d.c.SilenceLimit())
	assert.Equal(t, int64(0), d.doubt())
	assert.T(t, !d.Network().IsSlow)
}

func TestTimeoutsRiseAtOnceAndFallSlowly(t *testing.T) {
	d := newTrio()
	d.pass(1000, prompt, prompt)
	d.pass(190, jittery, jittery)
	assert.T(t, d.b.IsSuspect() && !d.b.IsSurelyPartitioned() && d.b.OwnerWait() > 190*ms, d.b.OwnerWait())
	d.pass(10, jittery, jittery)
	assert.Equal(t, 495*ms, d.c.SilenceLimit())
	assert.Equal(t, 750*ms, d.Waits().Round)

	steady := link{10, 300}
	d.pass(2000, steady, steady)
	assert.Equal(t, 495*ms, d.extraSilence()+fill)
	d.pass(2600, steady, steady)
	assert.Equal(t, int64(0), d.doubt())
	d.pass(200, prompt, prompt)
	assert.Equal(t, []int64{fill, fill, 0}, []int64{d.c.SilenceLimit(), d.Waits().Answer, d.doubt()})
}

// After c's death the quorum needs b, so the timeouts follow b.
func TestLongerTimeoutRevivesNobody(t *testing.T) {
	d := newTrio()
	d.pass(1000, jittery, prompt)
	d.pass(350, jittery, dead)
	assert.T(t, d.c.SilenceLimit() > d.c.silence() && d.b.IsHeard() && !d.c.IsHeard())
}

func TestWhichNetworkIsSlow(t *testing.T) {
	for l, slow := range map[link]bool{prompt: false, {10, 320}: false, {10, 400}: true, jittery: true, {200, 5}: false} {
		d := newTrio()
		d.pass(10_000, l, l)
		assert.Equal(t, slow, d.Network().IsSlow, l)
	}

	d, far := newTrio(), link{10, 200}
	d.pass(10_000, far, far)
	d.pass(1000, dead, dead)
	for range 100 {
		d.pass(100, far, far)
		assert.T(t, !d.Network().IsSlow, "one gap")
	}
}

func TestJitterOfAllMakesNobodySlow(t *testing.T) {
	d := newTrio()
	d.pass(10_000, jittery, link{200, 400})
	assert.Equal(t, Quick, d.c.Pace())
}

// The heartbeats of c arrive promptly, but it answers none. So the quorum needs b.
func TestDeafMemberShortensNoTimeout(t *testing.T) {
	d := newTrio()
	d.pass(1000, prompt, prompt)
	d.c.SetReport(Report{})
	for range 200 {
		d.c.NoteMessage()
		d.pass(10, jittery, dead)
	}
	assert.Equal(t, 495*ms, d.b.SilenceLimit())
}

func TestQueuedLinkMayBeSilentForLonger(t *testing.T) {
	for rtt, limit := range map[int64]int64{350: 70, 600: 320, 5000: 630} {
		d := newTrio()
		d.pass(1000, prompt, link{10, rtt})
		assert.Equal(t, []int64{fill, limit * ms}, []int64{d.b.SilenceLimit(), d.c.SilenceLimit()})
	}
}

// TTLs count while a node has quorum, so a lapse that it notices late ends them early.
func TestRepeatedLapseIsNoticedAtOnce(t *testing.T) {
	for _, up := range []int64{10, 1000} {
		d := newTrio()
		d.pass(1000, prompt, prompt)
		d.pass(1000, dead, dead)
		d.pass(10, link{10, 1000}, link{10, 1000})
		d.pass(up, prompt, prompt)
		d.pass(80, dead, dead)
		assert.T(t, d.self.IsPartitioned(), up)
	}
}
