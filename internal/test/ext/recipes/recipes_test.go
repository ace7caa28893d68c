package recipes

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
)

const examples = "doc/examples/recipes/"

// A recipe is what the test knows about the programs in one folder of examples.
type recipe struct {
	folder, script, python string
	rule                   string  // the only permission of the workers
	quota                  string  // if not empty, the quota of this directory is full once the first workers have started
	variant                variant // of the programs in TestRecipes

	catch   func(c *crew)       // if not nil, it stops the oldest worker in the middle of its work
	settled func(c *crew) error // nil if the live workers have made progress since crew.mark
	check   func(c *crew)       // checks the invariant, when all workers have ended
}

// Three workers in three languages share the work. Each of them is replaced after SIGTERM, and again after
// SIGKILL. The first workers have a lease that outlasts the test, so only a release lets a successor in.
func TestRecipes(t *testing.T) {
	t.Parallel()
	for _, r := range []recipe{tickRecipe(), queueRecipe(), counterRecipe(), idRecipe(), shardsRecipe()} {
		t.Run(r.folder, func(t *testing.T) {
			t.Parallel()
			commands := r.build(t, r.variant)
			r.run(newCrew(t, 3, r.rule), commands)
		})
	}
}

// A worker without jobs sends no request that would fail, so it has to check its session.
func TestIdleQueueWorkersReplaceLostSessions(t *testing.T) {
	t.Parallel()
	r := queueRecipe()
	c := newCrew(t, 3, r.rule)
	c.set(ctl.Lease, "4s")
	for _, command := range r.build(t, variant{}) {
		c.start(command)
	}
	for _, w := range c.live {
		var lost []string
		poll.Until(t, w.Name+" has a session", func() bool {
			lost = c.sessionsOf(w)
			return len(lost) > 0
		})
		require.Value(c.admin.Commit(t.Context(), new(client.Txn).Del(ctl.Sessions+"/"+lost[0], client.Clobber)))(t)
		poll.Until(t, w.Name+" has a new session", func() bool { return len(c.sessionsOf(w)) > 0 })
	}
}

func (r recipe) run(c *crew, commands [][]string) {
	startAndSettle := func(command []string, after string) {
		c.mark()
		c.start(command)
		poll.UntilNil(c.t, "the work continues after "+after, func() error { return r.settled(c) })
	}
	replaceAll := func(signal string, end func()) {
		for range commands {
			old := c.live[0]
			if r.catch != nil {
				r.catch(c)
			}
			end()
			startAndSettle(old.command, signal+" of "+old.Name)
		}
	}

	c.set(ctl.Lease, "1h")
	for _, command := range commands {
		startAndSettle(command, "a start")
	}
	if r.quota != "" {
		c.fillQuota(r.quota, r.quota+"/filler")
	}
	c.set(ctl.Lease, "4s")
	replaceAll("SIGTERM", func() {
		old := c.live[0]
		c.terminateOldest(syscall.SIGTERM)
		assert.Equal(c.t, []string(nil), c.sessionsOf(old), old.Name)
	})
	c.cluster.Kill(0)
	replaceAll("SIGKILL", c.killOldest)
	for range commands {
		c.terminateOldest(syscall.SIGINT) // Ctrl-C
	}
	r.check(c)
}

// allHavePrinted returns an error unless each live worker has printed since crew.mark.
func allHavePrinted(c *crew) error {
	for _, w := range c.live {
		if len(w.lines(w.seen)) == 0 {
			return fmt.Errorf("%s prints nothing", w.Name)
		}
	}
	return nil
}

// checkUnique fails if any line was printed twice, or if fewer than six workers have printed.
func checkUnique(c *crew) {
	printers, by := make(map[string]bool), make(map[string]string)
	for _, w := range c.all {
		for _, words := range w.lines(0) {
			line := strings.Join(words, " ")
			assert.Equal(c.t, "", by[line], line, "was printed again by", w.Name)
			by[line], printers[w.Name] = w.Name, true
		}
	}
	assert.T(c.t, len(printers) >= 6, printers)
}

// No tick runs twice. The oldest worker leads, so each language hands over.
func tickRecipe() recipe {
	return recipe{
		folder: "tick", python: "tick.py", script: "tick.mjs", rule: "write /tick/**", check: checkUnique,
		settled: func(c *crew) error {
			if n := len(c.files("/tick/leader/*")); n != len(c.live) {
				return fmt.Errorf("there are %d candidates", n)
			}
			if !slices.ContainsFunc(c.live, func(w *worker) bool { return len(w.lines(w.seen)) > 0 }) {
				return errors.New("no tick runs")
			}
			return nil
		},
	}
}

// No number is given out twice.
func counterRecipe() recipe {
	return recipe{
		folder: "counter", python: "counter.py", script: "counter.mjs", rule: "write /counter",
		settled: allHavePrinted, check: checkUnique,
	}
}

// Each job is finished exactly once, and runs again only if its worker was interrupted.
func queueRecipe() recipe {
	jobs := 0
	addJobs := func(c *crew) {
		txn := new(client.Txn)
		for range 20 {
			jobs++
			txn.Set(fmt.Sprintf("/queue/jobs/j%05d", jobs), client.Missing, fmt.Appendf(nil, "\xffj%05d", jobs)) // not UTF-8
		}
		require.Value(c.admin.Commit(c.t.Context(), txn))(c.t)
	}
	return recipe{
		folder: "queue", python: "work_queue.py", script: "queue.mjs", rule: "write /queue/**",
		catch: func(c *crew) {
			w := c.live[0]
			poll.Until(c.t, w.Name+" is stopped with a job", func() bool {
				if len(c.files("/queue/jobs/*")) < 20 {
					addJobs(c)
				}
				w.Signal(syscall.SIGSTOP)
				// A request that the worker has already sent takes effect before this write.
				assert.Equal(c.t, nil, c.admin.Nop(c.t.Context()))
				hasJob := c.holdsFileIn(w, "/queue/locks/**")
				if !hasJob {
					w.Signal(syscall.SIGCONT)
				}
				return hasJob
			})
		},
		settled: func(c *crew) error {
			if open := c.files("/queue/jobs/*"); len(open) > 0 {
				return fmt.Errorf("%s is not done", open[0].Path)
			}
			if len(c.sessionsOf(c.live[len(c.live)-1])) == 0 {
				return errors.New("the new worker has not started")
			}
			return nil
		},
		check: func(c *crew) {
			done := c.files("/queue/done/*")
			assert.Equal(c.t, jobs, len(done))
			for _, f := range done {
				assert.Equal(c.t, []any{int64(1), fmt.Sprintf("ff%x", path.Base(f.Path))}, []any{f.Writes, string(f.Value)})
			}
			runs, interruptions := 0, len(languages) // by SIGKILL
			for _, w := range c.all {
				runs += len(w.lines(0))
				interruptions += strings.Count(w.Stderr.String(), "has failed")
			}
			assert.T(c.t, jobs <= runs && runs <= jobs+interruptions, jobs, runs, interruptions)
		},
	}
}

// Live workers have different ids, and each id has one holder for each token. A successor gets the id that
// SIGTERM has freed.
func idRecipe() recipe {
	return recipe{
		folder: "workerid", python: "worker_id.py", script: "worker_id.mjs", rule: "write /ids/**", quota: "/ids",
		settled: func(c *crew) error {
			if err := allHavePrinted(c); err != nil {
				return err
			}
			ids := make(map[string]bool)
			for _, w := range c.live {
				lines := w.lines(w.seen)
				id := lines[len(lines)-1][1]
				if ids[id] = true; !c.holdsFileIn(w, "/ids/"+id+"/*") {
					return fmt.Errorf("%s works with the id %s, and does not hold it", w.Name, id)
				}
			}
			assert.Equal(c.t, len(c.live), len(ids), ids)
			return nil
		},
		check: func(c *crew) {
			holders := make(map[string]*worker)
			for i, w := range c.all {
				for _, words := range w.lines(0) {
					token := words[3]
					assert.T(c.t, holders[token] == nil || holders[token] == w, words, w.Name)
					holders[token] = w
				}
				if i < 6 { // these have started before the first SIGKILL
					assert.Equal(c.t, fmt.Sprint(i%3), w.lines(0)[0][1], w.Name)
				}
			}
		},
	}
}

// The live workers share all shards evenly, and only the holder of a shard's lock writes its progress.
func shardsRecipe() recipe {
	var history *client.Watch
	return recipe{
		folder: "shards", python: "shards.py", script: "shards.mjs", rule: "write /shards/**", quota: "/shards",
		variant: shardsVariant, // with a short warm-up
		settled: func(c *crew) error {
			if history == nil {
				history = require.Value(c.admin.Watch(c.t.Context(), "/shards/**", c.files(ctl.Lease)[0].Rev))(c.t)
			}
			shares, sum := make(map[string]int), 0
			for _, f := range c.files("/shards/progress/*") {
				shares[path.Base(string(f.Value))]++
			}
			for _, w := range c.live {
				share := 0
				for _, session := range c.sessionsOf(w) {
					share += shares[session]
				}
				if sum += share; share < 8/len(c.live) {
					return fmt.Errorf("%s has %d shards", w.Name, share)
				}
			}
			if sum != 8 {
				return fmt.Errorf("the live workers have %d shards", sum)
			}
			return allHavePrinted(c)
		},
		check: func(c *crew) {
			c.set("/shards/end", "")
			checkShardWriters(c.t, history)
		},
	}
}

// checkShardWriters replays the changes below /shards, up to that of /shards/end.
func checkShardWriters(t *testing.T, history *client.Watch) {
	places, writes := make(map[string]client.Event), 0 // places has the files in the queues of all locks
	for {
		switch ev := require.Value(history.Next())(t); {
		case ev.Path == "/shards/end":
			assert.T(t, writes > 8*9, writes)
			return
		case ev.Del:
			delete(places, ev.Path)
		case strings.HasPrefix(ev.Path, "/shards/locks/"):
			places[ev.Path] = ev
		case strings.HasPrefix(ev.Path, "/shards/progress/"):
			writes++
			queue := slices.DeleteFunc(slices.Collect(maps.Values(places)), func(place client.Event) bool {
				return path.Dir(place.Path) != "/shards/locks/"+path.Base(ev.Path)
			})
			assert.T(t, len(queue) > 0, ev.Path, "was written without a lock")
			holder := slices.MinFunc(queue, func(a, b client.Event) int { return int(a.Rev - b.Rev) })
			require.Contains(t, path.Base(holder.Path), path.Base(string(ev.Value)))
		}
	}
}
