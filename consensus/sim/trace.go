package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/kr/pretty"
)

// tracef writes a line of the trace, if there is one. Its arguments cost time even without a trace,
// so frequent callers check c.trace first.
func (c *Cluster) tracef(format string, args ...any) {
	if c.trace != nil {
		fmt.Fprintf(c.trace, "%s  %s\n", formatTime(c.now), fmt.Sprintf(format, args...))
	}
}

// tracePacket writes a line for each message of a packet.
func (c *Cluster) tracePacket(fate string, p *packet) {
	if c.trace == nil {
		return
	}
	for i := range p.msgs {
		c.tracef("%s <- %s %s %s", c.nodes[p.to].id, c.nodes[p.from].id, showMessage(&p.msgs[i]), fate)
	}
}

// formatTime returns a virtual time in milliseconds.
func formatTime(t int64) string { return fmt.Sprintf("%10.3fms", float64(t)/float64(time.Millisecond)) }

// showMessage returns a message in one line.
func showMessage(msg *consensus.Message) string {
	text := fmt.Sprintf("%-8s", msg.Kind)
	add := func(present bool, format string, args ...any) {
		if present {
			text += fmt.Sprintf(format, args...)
		}
	}

	switch msg.Kind {
	case consensus.Beat:
		text += fmt.Sprintf(" applied %d use %d hears %v", msg.Lo, msg.Hi, msg.IDs)
		add(msg.Num > 0, " asks at %s", formatTime(msg.Num))
	case consensus.Grant:
		text += fmt.Sprintf(" of %s: %d", formatTime(msg.Num), msg.Lo)
	case consensus.Ask, consensus.ForwardRefused:
		text += fmt.Sprintf(" no. %d", msg.Num)
	case consensus.Seen, consensus.ForwardApplied:
		text += fmt.Sprintf(" no. %d: %d", msg.Num, msg.Lo)
	case consensus.Forward:
		text += fmt.Sprintf(" no. %d: #%d", msg.Num, idOf(msg.Value))
	case consensus.Follow, consensus.Behind:
		text += fmt.Sprintf(" %d", msg.Lo)
	default:
		text += fmt.Sprintf(" %d", msg.Lo)
		add(msg.Hi != msg.Lo+1, "..%d", msg.Hi-1)
		add(msg.Round > 0, " round %d", msg.Round)
		add(msg.VRound > 0, " vround %d", msg.VRound)
		add(msg.Value != nil, " #%d", idOf(msg.Value))
		add(msg.Num > 0, " holders %b", msg.Num)
	}

	add(msg.Flag, " flag")
	return text
}

// String returns the names of the kinds in k.
func (k kinds) String() string {
	var b strings.Builder
	for kind := consensus.Invite; kind <= consensus.Grant; kind++ {
		if k.has(kind) {
			b.WriteString(kind.String() + " ")
		}
	}
	return b.String()
}

func (m mutation) String() string {
	on := ""
	if m.rev != clobber {
		on = fmt.Sprintf(" if at %d", m.rev)
	}

	switch m.op {
	case opSlot:
		return fmt.Sprintf("#%d slot %d = node %d%s", m.id, m.arg, m.node, on)
	case opAddr:
		return fmt.Sprintf("#%d node %d registers", m.id, m.arg)
	case opGone:
		return fmt.Sprintf("#%d node %d is forgotten", m.id, m.arg)
	case opDel:
		return fmt.Sprintf("#%d delete %d%s", m.id, m.arg, on)
	}

	if m.persistent {
		on += ", persistent"
	}
	return fmt.Sprintf("#%d set %d%s", m.id, m.arg, on)
}

func statusName(s consensus.Status) string {
	if s == lost {
		return "its node died"
	}
	return [...]string{"ok", "unknown", "readonly", "no quorum"}[s]
}

// describeOp returns an answer in one line.
func describeOp(o *op) string {
	if o.read {
		return fmt.Sprintf("read: %s at %d", statusName(o.status), o.node.applied)
	}
	return fmt.Sprintf("%v: %s at %d, code %d", o.mut, statusName(o.status), o.seqn, o.code)
}

// dumpState returns the schedule's parameters, and the state of each node.
func (c *Cluster) dumpState() string {
	var b strings.Builder
	pretty.Fprintf(&b, "%# v\n", c.p)
	for _, cfg := range c.check.configs {
		fmt.Fprintf(&b, "config from %d: %v\n", cfg.from, c.nodeIDs(cfg.set))
	}
	for _, n := range c.nodes {
		fmt.Fprintf(&b, "%s: applied %d, dead %v, asleep %d\n", n.id, n.applied, n.dead, n.asleep)
		if n.isLive() {
			pretty.Fprintf(&b, "%# v\n", n.m.Info())
		}
	}
	return b.String()
}
