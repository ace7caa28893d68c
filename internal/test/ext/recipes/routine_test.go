package recipes

// These tests put the recipes through routine events: new parameters, a wrong clock, a full quota, a
// deployment during a job, and a crash loop.

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
)

// Each run finds the record of the one before. Its clock shows a list of times, of which the last is due.
func TestTickAfterNewPeriodsAndWrongClocks(t *testing.T) {
	const midnight, minute, hour = 20000 * 24 * 3600, 60, 3600
	tickRecipe().inEachLanguage(t, tickVariant, func(c *crew, command []string) {
		for i, run := range []struct {
			name         string
			period       int
			clock, ticks []int // seconds after midnight
			warns        bool
		}{
			{name: "the first run", period: minute, clock: []int{5, 59, 60}, ticks: []int{0, minute}},
			{name: "a longer period", period: hour, clock: []int{120, hour}, ticks: []int{hour}},
			{name: "a shorter period", period: minute, clock: []int{hour + 10, hour + 60}, ticks: []int{hour + minute}},
			{name: "a clock that is a little behind", period: minute, clock: []int{hour + 50, hour + 60, hour + 120}, ticks: []int{hour + 2*minute}},
			{name: "a clock that is far ahead", period: minute, clock: []int{10 * hour}, ticks: []int{10 * hour}},
			{name: "a right clock", period: minute, clock: []int{hour + 130, hour + 180}, ticks: []int{hour + 3*minute}, warns: true},
		} {
			var clock, want []string
			for _, at := range run.clock {
				clock = append(clock, fmt.Sprint(midnight+at))
			}
			for _, at := range run.ticks {
				want = append(want, fmt.Sprint(midnight+at))
			}
			w := c.start(withEnv(command, fmt.Sprint("PERIOD=", run.period), "CLOCK="+strings.Join(clock, " ")))
			poll.Until(c.t, "the job runs after "+run.name, func() bool { return slices.Contains(w.column(0, 1), want[len(want)-1]) })
			c.terminateOldest(syscall.SIGTERM)
			assert.Equal(c.t, want, w.column(0, 1), run.name)
			assert.Equal(c.t, run.warns, strings.Contains(w.Stderr.String(), "in the future"), run.name)
			if i == 0 {
				c.fillQuota("/tick", "/tick/filler")
			}
		}
	})
}

// An urgent job overtakes a backlog, and a job in a subdirectory has its turn. At SIGTERM the worker commits
// its job, and begins no other.
func TestQueueKeepsOrderAndFinishesItsJob(t *testing.T) {
	queueRecipe().inEachLanguage(t, queueVariant, func(c *crew, command []string) {
		gate := filepath.Join(c.t.TempDir(), "gate")
		backlog := []string{"2", "3/b", "3-a"}
		for i := range 20 {
			backlog = append(backlog, fmt.Sprint(400+i))
		}
		c.set("/queue/jobs/2", "until the gate opens")
		for _, name := range backlog[1:] {
			c.set("/queue/jobs/"+name, "")
		}
		w := c.start(withEnv(command, "GATE="+gate))
		poll.Until(c.t, "the first job runs", func() bool { return len(w.lines(0)) > 0 })
		c.set("/queue/jobs/1", "")
		assert.Equal(c.t, nil, os.WriteFile(gate, nil, 0o600))
		poll.Until(c.t, "all jobs have run", func() bool { return len(w.lines(0)) > len(backlog) })
		order := w.column(0, 1)
		urgent := slices.Index(order, "1")
		assert.T(c.t, urgent < len(backlog)/2, order) // the worker's mirror can lag by a few jobs
		assert.Equal(c.t, backlog, slices.Delete(order, urgent, urgent+1))

		c.set("/queue/jobs/5", "until the signal")
		c.set("/queue/jobs/6", "")
		poll.Until(c.t, "the long job runs", func() bool { return slices.Contains(w.column(0, 1), "5") })
		c.terminateOldest(syscall.SIGTERM)
		assert.Equal(c.t, []string{"/queue/jobs/6"}, c.paths("/queue/jobs/**"))
		assert.Equal(c.t, 1, len(c.files("/queue/done/5")))
	})
}

// The producer has filled the quota. The first job fails, and the result of the second does not fit. The other
// jobs are so small that no single one makes room for the directory of the results.
func TestFullQueueDrainsPastFailingJobs(t *testing.T) {
	queueRecipe().inEachLanguage(t, queueVariant, func(c *crew, command []string) {
		c.set("/queue/jobs/0", "fail")
		c.set("/queue/jobs/1", "large")
		c.fillQuota("/queue", "/queue/jobs")
		jobs := len(c.files("/queue/jobs/*"))
		w := c.start(command)
		poll.Until(c.t, "the other jobs are done", func() bool {
			return len(c.files("/queue/done/*")) == jobs-2 && len(w.lines(0)) >= jobs
		})
		assert.Equal(c.t, jobs, len(w.lines(0)), "each job runs once")
		poll.Until(c.t, "the failures are logged", func() bool {
			return strings.Contains(w.Stderr.String(), "bad input") && strings.Contains(w.Stderr.String(), "over quota")
		})

		c.set("/queue/jobs/0", "good")
		poll.Until(c.t, "the rewritten job is done", func() bool { return len(c.files("/queue/done/0")) == 1 })
		assert.Equal(c.t, []string{"/queue/jobs/1"}, c.paths("/queue/jobs/*"))
	})
}

// A start value can end with a line feed. A value that is no number ends the program, and stays.
func TestCounterStartValues(t *testing.T) {
	counterRecipe().inEachLanguage(t, variant{}, func(c *crew, command []string) {
		c.set("/counter", "1000\n")
		w := c.start(command)
		poll.Until(c.t, "it takes a number", func() bool { return len(w.lines(0)) > 0 })
		c.terminateOldest(syscall.SIGTERM)
		assert.Equal(c.t, "1001", w.column(0, 1)[0])

		c.set("/counter", "")
		w = c.start(command)
		poll.Until(c.t, "it exits", func() bool { return !w.Alive() })
		assert.Equal(c.t, []any{1, "", ""}, []any{w.Cmd.ProcessState.ExitCode(), w.Stdout.String(), string(c.files("/counter")[0].Value)})
	})
}

// The number of shards changes between two runs. Then a worker crashes after each start, and its sessions stay.
func TestShardsAfterNewCountAndInCrashLoop(t *testing.T) {
	t.Parallel()
	r := shardsRecipe()
	commands, c := r.build(t, shardsVariant), newCrew(t, 1, r.rule)
	c.set(ctl.Lease, "1h")
	awaitShares := func(shards int) {
		c.mark()
		poll.UntilNil(t, "the workers share the shards", func() error { return checkRounds(c.live, shards) })
	}
	for _, shards := range []int{3, 9} {
		for len(c.live) > 0 {
			c.terminateOldest(syscall.SIGTERM)
		}
		for _, command := range commands {
			c.start(withEnv(command, fmt.Sprint("SHARDS=", shards), "WARM_UP=0"))
		}
		awaitShares(shards)
	}

	for i, command := range slices.Concat(commands, commands) {
		w := c.start(withEnv(command, "SHARDS=9", "WARM_UP=3600"))
		poll.Until(t, w.Name+" is announced", func() bool { return len(c.files("/shards/workers/*")) == len(commands)+i+1 })
		w.Kill()
		c.live = c.live[:len(commands)]
	}
	awaitShares(9)
}

// checkRounds returns an error unless each worker has worked on just its share of the shards in its latest
// three rounds, all since crew.mark, and these shares cover all shards.
func checkRounds(workers []*worker, shards int) error {
	const rounds = 3
	share, served := shards/len(workers), make(map[string]bool)
	for _, w := range workers {
		all := w.column(w.seen, 1)
		latest := all[max(len(all)-rounds*share, 0):]
		own := slices.Compact(slices.Sorted(slices.Values(latest)))
		if len(latest) < rounds*share || len(own) != share {
			return fmt.Errorf("%s has worked on %v", w.Name, latest)
		}
		for _, shard := range own {
			served[shard] = true
		}
	}
	if len(served) != shards {
		return fmt.Errorf("only %v are served", served)
	}
	return nil
}
