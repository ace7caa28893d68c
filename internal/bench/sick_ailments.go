package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// ailment is a lasting fault of one member, or of the network.
type ailment struct {
	name       string
	label      string   // how the pages describe it; empty: it is not published
	hiddenFrom []string // the groups of clients whose latency should not show it
	cause      cause
}

// cause keeps up a fault until ctx ends. It fails if the fault had no effect.
type cause func(ctx context.Context, r *sickRun) error

// The ailments that treat all members alike.
const (
	noAilment  = "healthy" // the goals refer to it
	congestion = "congested"
)

// The ailments with a heavy load. The goals of the second refer to the first.
const (
	deadMember = "dead"
	narrowLink = "narrow"
)

func (a ailment) hasHeavyLoad() bool { return a.name == deadMember || a.name == narrowLink }

func (a ailment) killsMember() bool { return a.name == deadMember || a.name == killedMember }

func (a ailment) hasSickMember() bool { return a.name != noAilment && a.name != congestion }

func allAilments() []ailment {
	const ms = time.Millisecond
	all := []string{pinnedGroup, programsGroup}
	return []ailment{
		{noAilment, "no fault", nil, func(context.Context, *sickRun) error { return nil }},
		{"throttled", "", all, stopRegularly(80*ms, 100*ms)},
		{"stutters", "", all, stopRegularly(50*ms, 250*ms)},
		{"stalls", "stopped for 0.3 s of each 1.5", all, stopRegularly(300*ms, 1500*ms)},
		{"slow-disk", "", all, delaySyncs(200 * ms)},
		{"loss-2", "loses 2 % of its packets", all, losePackets(func(sickPacket) bool { return rand.Float64() < 0.02 })},
		{"loss-10", "loses 10 % of its packets", all, losePackets(func(sickPacket) bool { return rand.Float64() < 0.1 })},
		// A steady delay is distance, so programs may stay at that member.
		{"delay", "", []string{pinnedGroup}, delayPackets(func() time.Duration { return 25 * ms })},
		{"jitter", "", all, delayPackets(func() time.Duration { return rand.N(60 * ms) })},
		{"flaps", "", all,
			losePackets(func(p sickPacket) bool { return p.sinceOnset%(3*time.Second) < time.Second })},
		{"one-link", "", all, losePackets(func(p sickPacket) bool { return p.otherSite == 1 })},
		{"deaf", "", all, losePackets(func(p sickPacket) bool { return p.isInbound })},
		{deadMember, "", nil, killMember},
		{narrowLink, "its link carries 1 Mbit/s, under 400 more writes of 1 kB a second", []string{pinnedGroup}, narrowLinkTo(1e6 / 8)},
		{congestion, "each packet between members takes 50 to 350 ms", nil, congestNetwork(false)},
		{"congested-1-down", "", nil, congestNetwork(true)},
	}
}

// stopRegularly stops the member and its journal for a part of each period.
func stopRegularly(stopped, period time.Duration) cause {
	return func(ctx context.Context, r *sickRun) error {
		node := r.nodes[r.sickSite]
		for pauseFor(ctx, period-stopped) == nil {
			until := time.Now().Add(stopped)
			node.SignalGroup(syscall.SIGSTOP) // it returns when the node stands still
			time.Sleep(time.Until(until))
			node.SignalGroup(syscall.SIGCONT)
		}
		return nil
	}
}

// killMember kills the member and its journal.
func killMember(ctx context.Context, r *sickRun) error {
	return endNodes(ctx, r.nodes[r.sickSite:r.sickSite+1], syscall.SIGKILL)
}

// delaySyncs delays each sync of the process that writes the member's data. It needs strace.
func delaySyncs(delay time.Duration) cause {
	return func(ctx context.Context, r *sickRun) error {
		writer := r.nodes[r.sickSite].Cmd.Process.Pid
		if journals := testcluster.Children(writer); len(journals) > 0 {
			writer = journals[0]
		}
		cmd := exec.CommandContext(ctx, "strace", "-f", "-p", strconv.Itoa(writer), "-e", "trace=fsync,fdatasync",
			"-e", fmt.Sprint("inject=fsync,fdatasync:delay_enter=", delay.Microseconds()))
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
		trace, err := cmd.CombinedOutput()
		if ctx.Err() == nil || !strings.Contains(string(trace), "DELAYED") {
			return fmt.Errorf("%w: strace: %v: %.200s", errNoFault, err, trace)
		}
		return nil
	}
}

// sickPacket is a packet from or to the sick member.
type sickPacket struct {
	otherSite  int
	isInbound  bool
	sinceOnset time.Duration
}

// losePackets drops the member's packets that match.
func losePackets(matches func(sickPacket) bool) cause {
	return func(ctx context.Context, r *sickRun) error {
		onset := time.Now()
		return r.disturbLinks(ctx, func(from, to, _ int) (time.Duration, bool) {
			switch r.sickSite {
			case from:
				return 0, matches(sickPacket{to, false, time.Since(onset)})
			case to:
				return 0, matches(sickPacket{from, true, time.Since(onset)})
			}
			return 0, false
		})
	}
}

// delayPackets delays the member's packets, in both directions.
func delayPackets(delay func() time.Duration) cause {
	return func(ctx context.Context, r *sickRun) error {
		return r.disturbLinks(ctx, func(from, to, _ int) (time.Duration, bool) {
			if from == r.sickSite || to == r.sickSite {
				return delay(), false
			}
			return 0, false
		})
	}
}

// narrowQueue is how long a packet may wait for a narrow link. Later ones are lost, as in a router.
const narrowQueue = 200 * time.Millisecond

// narrowLinkTo limits the bytes a second that the member receives, and those that it sends.
func narrowLinkTo(capacity int) cause {
	return func(ctx context.Context, r *sickRun) error {
		var inboundFreeAt, outboundFreeAt time.Time
		return r.disturbLinks(ctx, func(from, to, bytes int) (time.Duration, bool) {
			freeAt := &inboundFreeAt
			if from == r.sickSite {
				freeAt = &outboundFreeAt
			} else if to != r.sickSite {
				return 0, false
			}
			delay := max(time.Until(*freeAt), 0) + time.Duration(bytes)*time.Second/time.Duration(capacity)
			if delay > narrowQueue {
				return 0, true
			}
			*freeAt = time.Now().Add(delay)
			return delay, false
		})
	}
}

// congestNetwork delays each packet between members by 50 to 350 ms. It can also cut the member off.
func congestNetwork(cutsMember bool) cause {
	return func(ctx context.Context, r *sickRun) error {
		r.cut[r.sickSite].Store(cutsMember)
		return r.disturbLinks(ctx, func(from, to, _ int) (time.Duration, bool) {
			if from == r.programsSite() || to == r.programsSite() {
				return 0, false
			}
			return 50*time.Millisecond + rand.N(300*time.Millisecond), false
		})
	}
}

// disturbLinks applies a fault to all packets until ctx ends.
func (w *wan) disturbLinks(ctx context.Context, fault linkFault) error {
	var hadEffect atomic.Bool
	w.fault.Store(new(linkFault(func(from, to, bytes int) (time.Duration, bool) {
		delay, isLost := fault(from, to, bytes)
		if delay > 0 || isLost {
			hadEffect.Store(true)
		}
		return delay, isLost
	})))
	<-ctx.Done()
	w.fault.Store(nil)
	if !hadEffect.Load() {
		return fmt.Errorf("%w: no packet was lost or delayed", errNoFault)
	}
	return nil
}
