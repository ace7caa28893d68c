package reconnect

import (
	"slices"
	"time"
)

// modelCall is a read or a write. Its first answer counts.
type modelCall struct {
	then  func()
	links []*modelLink // that have an attempt
	done  bool
}

func (l *modelLink) send(call *modelCall) {
	if slices.Contains(call.links, l) {
		return
	}
	c, sent := l.client, l.client.now
	l.calls, call.links = append(l.calls, call), append(call.links, l)
	l.backlog.Add(sent, 0)
	c.wakeAt(&l.checkAt, max(sent, l.backlog.LateAt(LateAfter(keepalive))), l.checkLateness)
	l.ask(func() {
		if call.done || l.node.cutOff {
			return
		}
		call.done = true
		l.backlog.NoteProgress(c.now, 0)
		l.backlog.NoteLatency(c.now - sent)
		if l != c.current {
			c.step(Overtook{l.id})
		}
		if l == c.current {
			c.step(Hint{l.node.hint()})
		}
		for _, asked := range call.links {
			asked.calls = slices.DeleteFunc(asked.calls, func(other *modelCall) bool { return other == call })
			asked.backlog.Remove()
			asked.checkLateness()
		}
		call.then()
	})
}

func (l *modelLink) checkLateness() {
	c, at := l.client, l.backlog.LateAt(LateAfter(keepalive))
	if late := c.now >= at; late != l.late && !c.neverLate {
		l.late = late
		c.step(Lateness{l.id, late})
	}
	if c.now < at {
		c.wakeAt(&l.checkAt, at, l.checkLateness)
	}
}

func (l *modelLink) repeatCalls(second *modelLink) {
	for _, call := range l.calls {
		second.send(call)
	}
}

// keepCalling makes one call after another, with a pause between them.
func (c *modelClient) keepCalling(pause time.Duration) {
	begun := c.now
	c.call = &modelCall{then: func() {
		c.call, c.longestCall = nil, max(c.longestCall, c.now-begun)
		c.after(pause, func() { c.keepCalling(pause) })
	}}
	c.resumeCall()
}

// resumeCall sends the open call on the current link, or waits for one.
func (c *modelClient) resumeCall() {
	switch {
	case c.call == nil:
	case c.machine.State().Serves():
		c.current.send(c.call)
	default:
		c.step(CallWaits{})
	}
}

func (f *fleet) beginCalls(pause time.Duration) {
	for i, c := range f.clients {
		f.after(pause*time.Duration(i)/time.Duration(len(f.clients)), func() { c.keepCalling(pause) })
	}
	f.runFor(2 * pause)
}

// checkQuorum asks whether the node has quorum. One that is cut off refuses after some seconds.
func (l *modelLink) checkQuorum(timed bool) {
	c := l.client
	if timed {
		l.send(&modelCall{then: func() {}})
	}
	l.ask(func() {
		if !l.node.cutOff {
			return
		}
		c.after(ConnectLimit, func() {
			if l == c.current {
				c.step(CallRefused{})
			}
		})
	})
}
