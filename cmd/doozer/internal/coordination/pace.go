package coordination

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/text/quantity"
)

const (
	defaultQuietPeriod = time.Second
	// maxDelayPeriods is the default of -max-delay, in quiet periods. The delay has to stay well below the
	// "register -drain 5" of the manual, or a proxy would still call a server that has stopped.
	maxDelayPeriods = 3
)

// pacer decides when template and exec apply a change. A change after a quiet period is ready at once. A change
// within a burst is ready when the burst has been quiet for that period, or after maxDelay. A random part of spread
// is added in both cases. Changes that arrive meanwhile are applied together with the first one.
type pacer struct {
	quiet    time.Duration // -quiet-period
	maxDelay time.Duration // -max-delay; >= quiet
	spread   time.Duration // -spread

	active time.Time // when the latest change arrived, or was applied

	// These fields describe the changes that wait. first <= ready <= first + maxDelay.
	first  time.Time     // when the oldest one arrived; zero if none waits
	ready  time.Time     // the end of the quiet period
	offset time.Duration // the random part of spread
}

// addSpreadFlag adds -spread. step names what the verb does after a change.
func (p *pacer) addSpreadFlag(fs *flag.FlagSet, step string) {
	fs.Var(subcmd.LimitFlag(&p.spread), "spread", "delay each "+step+" at random, by up to this `time`")
}

// addQuietFlags adds -quiet-period and -max-delay. The verb has to call checkQuietFlags.
func (p *pacer) addQuietFlags(fs *flag.FlagSet) {
	p.quiet = defaultQuietPeriod
	parse := func(text string) (err error) {
		if p.quiet, err = quantity.ParseSeconds(text); err == nil && p.quiet < 0 {
			err = fmt.Errorf("%.40q is below zero: write a time, as in 5 or 300ms, or 0", text)
		}
		return err
	}
	fs.Var(subcmd.WordFlag{Parse: parse, ByDefault: p.quiet.String()}, "quiet-period",
		"a burst of changes waits until none has come for this `time`; 0: never wait")
	fs.Var(subcmd.LimitFlag(&p.maxDelay), "max-delay",
		fmt.Sprintf("a burst waits at most for this `time` (default: %d quiet periods)", maxDelayPeriods))
}

// checkQuietFlags sets the default of -max-delay, and returns an error if the flags contradict each other.
func (p *pacer) checkQuietFlags() error {
	if p.maxDelay == 0 {
		p.maxDelay = max(p.quiet, maxDelayPeriods*p.quiet) // the product can overflow
	}
	if p.maxDelay < p.quiet {
		return cli.Usagef("-max-delay %v is shorter than -quiet-period %v", p.maxDelay, p.quiet)
	}
	return nil
}

// isWaiting reports whether a change has yet to be applied.
func (p *pacer) isWaiting() bool { return !p.first.IsZero() }

// noteChange notes a change that has to be applied.
func (p *pacer) noteChange() {
	now := time.Now()
	isInBurst := now.Before(p.ready)
	if !p.isWaiting() {
		p.first, p.ready, p.offset = now, now, rand.N(max(p.spread, 1))
		isInBurst = now.Sub(p.active) < p.quiet
	}
	if p.active = now; isInBurst {
		p.ready = now.Add(min(p.quiet, p.maxDelay-now.Sub(p.first)))
	}
}

// timeLeft returns how long the changes still have to wait, or 0.
func (p *pacer) timeLeft() time.Duration {
	if !p.isWaiting() {
		return 0
	}
	return max(time.Until(p.ready.Add(p.offset)), 0)
}

// noteApplied notes the end of an attempt to apply the changes. The time that it took does not count as quiet.
func (p *pacer) noteApplied() {
	if p.isWaiting() {
		p.active = time.Now()
	}
	p.dropChanges()
}

// dropChanges forgets the changes that wait, because a later one has undone them or made them invalid.
func (p *pacer) dropChanges() { p.first = time.Time{} }
