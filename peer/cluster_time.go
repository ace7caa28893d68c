package peer

import (
	"time"

	"github.com/ha/doozer/peer/internal/clock"
	"github.com/ha/doozer/peer/internal/wire"
)

// The loop compares the clock of this machine with those of the members: see package clock. The
// questions and answers are frames of their own, so they add nothing to a write.

// The log warns when the clock of this machine is wrong by more than wrongClock, and says when it
// is within rightClock again.
const (
	wrongClock = 2 * time.Second
	rightClock = time.Second
)

// keepTime asks the members for their clocks when that is due, and updates the cluster's time.
func (l *loop) keepTime() {
	configs := l.machine.Configs()
	if len(configs) == 0 {
		return
	}
	members := configs[len(configs)-1].Members
	for _, id := range members {
		if k := l.linkTo(id); k != nil && l.now >= k.askClockAt {
			k.askClockAt = l.now + int64(clock.AskEvery)
			k.sendNews(l.now, wire.News{Clocks: wire.Clocks{Asks: l.me.Clock.Elapsed()}})
		}
	}
	l.me.Clock.Update(members)
	l.logWrongClock()
}

// logWrongClock logs when the clock of this machine becomes wrong, and when it is right again.
func (l *loop) logWrongClock() {
	switch ahead := l.me.Clock.Ahead().Round(time.Millisecond); {
	case !l.hasWrongClock && ahead.Abs() > wrongClock:
		l.hasWrongClock = true
		l.cfg.Log.Warn(
			"clock skew: this machine differs from the median of the members' clocks, which changes use instead",
			"ahead", ahead)
	case l.hasWrongClock && ahead.Abs() < rightClock:
		l.hasWrongClock = false
		l.cfg.Log.Info("the clock skew of this machine has ended")
	}
}

// takeClocks handles the clock part of a frame: it records the other node's time, and makes the loop
// answer a request for this node's time. The link's reader calls it.
func (k *link) takeClocks(c wire.Clocks) {
	if c.Answers != 0 {
		k.node.me.Clock.Note(k.id, c.Answers, clock.Answer{Wall: c.Wall, Time: c.Time})
	}
	if c.Asks != 0 {
		k.node.inbox.addLinkEvent(k, func(l *loop, k *link) {
			a := l.me.Clock.Answer()
			k.sendNews(l.now, wire.News{Clocks: wire.Clocks{Answers: c.Asks, Wall: a.Wall, Time: a.Time}})
		})
	}
}
