package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/client"
)

// This file compares "doozer set -wait" with the time that a change needs to reach all mirrors.

const (
	rolloutSection = "rollout"
	rolloutMirrors = 1000 // unless -programs is given
	rolloutFile    = watchDir + "/config"

	reachedRow = "from the start of `doozer set` until the last mirror has the change, ms"
	waitedRow  = "`doozer set -wait`, ms"
)

func (b *bench) rolloutSection() section {
	return section{name: rolloutSection, measure: b.measureRollout, goals: []goal{
		{row: waitedRow, to: 1, toRow: reachedRow, most: 3},
	}}
}

// rollout is a cluster with mirrors of one directory, each in a Go client with its own connection.
type rollout struct {
	*delivery
	command []string // doozer, with its login
	next    int      // the number of the next change
}

// measureRollout alternates between both commands, so that both see the same load of the machine.
func (b *bench) measureRollout(ctx context.Context, t *table) error {
	count := cmp.Or(b.programs, rolloutMirrors)
	t.columns, t.counted = []string{humanize.Comma(int64(count)) + " mirrors; " + secureTitle, b.name}, true
	if err := checkOpenFiles(count + 100); err != nil {
		return err
	}
	all, err := startSystems(ctx, b.disk, b.shipped())
	if err != nil {
		return err
	}
	defer all.kill()

	following := newGroup(ctx)
	defer following.running.Wait()
	defer following.cancel(nil)
	r := &rollout{
		delivery: newDelivery(count, 2*(warmChanges+b.rounds*timedChanges), func(v []byte) string { return string(v) }),
		command:  []string{filepath.Join(filepath.Dir(b.doozerd), "doozer"), "-client-file", all[0].cluster.User.File},
	}
	if err := forEach(following.ctx, count, func(i int) error { return r.startMirror(following, all[0], i) }); err != nil {
		return err
	}

	_, _, err = r.timePairs(following.ctx, warmChanges)
	for round := 0; round < b.rounds && err == nil; round++ {
		var reached, waited float64
		reached, waited, err = r.timePairs(following.ctx, timedChanges)
		t.add(reachedRow, 1, reached)
		t.add(waitedRow, 1, waited)
	}
	return errors.Join(err, context.Cause(following.ctx))
}

// startMirror opens the mirror with the number i, and counts the changes that it receives until the group ends.
func (r *rollout) startMirror(following *group, s *system, i int) error {
	cfg := s.user.doozerConfig()
	cfg.Pinned = true
	c, err := cfg.Dial(following.ctx, s.addrs[i%len(s.addrs)])
	if err != nil {
		return err
	}
	context.AfterFunc(following.ctx, func() { c.Close() })
	m, err := c.Mirror(following.ctx, watchDir+"/**")
	if err == nil {
		following.start(func(ctx context.Context) error { return r.countChanges(ctx, m) })
	}
	return err
}

func (r *rollout) countChanges(ctx context.Context, m *client.Mirror) error {
	next := 0
	for view, err := range m.Views(ctx) {
		if err != nil {
			return err
		}
		if f, _ := view.Get(rolloutFile); next < len(r.encoded) && string(f.Value) == r.encoded[next] {
			if r.received[next].Add(1) == r.watchers {
				r.complete <- time.Now()
			}
			next++
		}
	}
	return nil
}

// timePairs makes pairs of changes, one without -wait and one with it. It returns the medians of both rows.
func (r *rollout) timePairs(ctx context.Context, pairs int) (reached, waited float64, err error) {
	var untilLast, untilExit []float64
	for range pairs {
		last, _, err := r.change(ctx, false)
		if err != nil {
			return 0, 0, err
		}
		_, exit, err := r.change(ctx, true)
		if err != nil {
			return 0, 0, err
		}
		untilLast, untilExit = append(untilLast, inMicros(last)/1e3), append(untilExit, inMicros(exit)/1e3)
	}
	return median(untilLast), median(untilExit), nil
}

// change runs "doozer set". It returns the times from the start of that process until the last mirror has the
// change, and until the process has ended.
func (r *rollout) change(ctx context.Context, waits bool) (last, exit time.Duration, err error) {
	if err := pauseFor(ctx, changePause); err != nil {
		return 0, 0, err
	}
	cmd := exec.CommandContext(ctx, r.command[0], r.command[1:]...)
	if cmd.Args = append(cmd.Args, "set", rolloutFile, "-1"); waits {
		cmd.Args = append(cmd.Args, "-wait")
	}
	cmd.Stdin = bytes.NewReader(changeValue(r.next))
	r.next++

	begun := time.Now()
	out, err := cmd.CombinedOutput()
	exit = time.Since(begun)
	if err != nil {
		return 0, 0, fmt.Errorf("doozer set: %w: %s", err, out)
	}
	if waits && !bytes.Contains(out, fmt.Appendf(nil, " %d of %[1]d mirrors run ", r.watchers)) {
		return 0, 0, fmt.Errorf("%w: doozer set -wait has printed %q", errWrong, out)
	}
	select {
	case at := <-r.complete:
		return at.Sub(begun), exit, nil
	case <-time.After(fanoutTime):
		return 0, 0, fmt.Errorf("%d of %d mirrors received a change", r.received[r.next-1].Load(), r.watchers)
	case <-ctx.Done():
		return 0, 0, context.Cause(ctx)
	}
}
