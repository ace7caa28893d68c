package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// The table "recipes" has the rates of the manual's work queue, whose programs run unchanged, and of its
// counter's loop. recipes_etcd.go has the same programs for etcd.

const (
	recipesSection = "recipes"
	jobValue       = "hello"
	jobResult      = "68656c6c6f"
	recipeTime     = 2 * time.Minute // limits one figure
)

// recipeRunner runs the recipes at one system, in one language.
type recipeRunner interface {
	// fillQueue replaces the queue and its results by new jobs.
	fillQueue(ctx context.Context, jobs int) error
	// runWorker runs a worker of the queue until ctx ends.
	runWorker(ctx context.Context) error
	// countResults returns the number of finished jobs, and checks the result of the first one.
	countResults(ctx context.Context) (int, error)
}

// counter returns the next number of a series.
type counter func(ctx context.Context) (int64, error)

// jobName returns names that sort as their numbers do.
func jobName(i int) string { return fmt.Sprintf("%07d", i) }

// measureRecipes measures the columns by turns.
func (b *bench) measureRecipes(ctx context.Context, t *table) error {
	return b.compareRecipes(ctx, t, startSecureEtcd, []int{1_000, 10_000})
}

func (b *bench) compareRecipes(ctx context.Context, t *table, startEtcd starter, backlogs []int) error {
	rights := testcluster.Config{Rights: []string{"write /queue/**"}}
	all, err := startSystems(ctx, b.disk, b.shippedWith(rights), startEtcd)
	if err != nil {
		return err
	}
	defer all.kill()
	runners, err := b.doozerRecipes(ctx, all[0])
	if err != nil {
		return err
	}
	etcd, err := newEtcdRecipes(ctx, all[1])
	if err != nil {
		return err
	}
	runners = append(runners, etcd)
	t.columns = append(t.columns, "Doozer, Go", "Doozer, Python", "Doozer, JavaScript", "etcd, Go")

	for round := range b.rounds {
		b.printProgress("%s: round %d of %d", recipesSection, round+1, b.rounds)
		for _, workers := range []int{1, 10} {
			for _, jobs := range backlogs {
				row := fmt.Sprintf("jobs per second, %d at a time, %s in the queue", workers, formatFigure(float64(jobs)))
				for i, r := range runners {
					rate, err := measureQueue(ctx, r, workers, jobs, b.round)
					if err != nil {
						return fmt.Errorf("%s, %s: %w", t.columns[1+i], row, err)
					}
					t.add(row, 1+i, rate)
				}
			}
			row := fmt.Sprintf("numbers of a counter per second, %d at a time", workers)
			doozerRate, err := measureCounter(ctx, all[0], doozerCounter, workers, b.round)
			etcdRate, etcdErr := measureCounter(ctx, all[1], etcdCounter, workers, b.round)
			if err := errors.Join(err, etcdErr); err != nil {
				return fmt.Errorf("%s: %w", row, err)
			}
			t.add(row, 1, doozerRate)
			t.add(row, len(runners), etcdRate)
		}
	}
	return nil
}

// measureQueue returns the jobs per second, for span at most. The time counts once each worker can have
// finished a few jobs, so it leaves out most of their start.
func measureQueue(ctx context.Context, r recipeRunner, workers, jobs int, span time.Duration) (rate float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, recipeTime)
	defer cancel()
	if err := r.fillQueue(ctx, jobs); err != nil {
		return 0, err
	}
	errMeasured := errors.New("the measurement has ended")
	g := newGroup(ctx)
	for range workers {
		g.start(r.runWorker)
	}
	g.start(func(ctx context.Context) error {
		var begun time.Time
		for first := 0; ; {
			done, err := r.countResults(ctx)
			switch {
			case err != nil:
				return err
			case begun.IsZero() && done >= min(5*workers, jobs/10):
				begun, first = time.Now(), done
			case !begun.IsZero() && (done == jobs || time.Since(begun) >= span):
				rate = float64(done-first) / time.Since(begun).Seconds()
				return errMeasured
			}
			if err := pauseFor(ctx, 20*time.Millisecond); err != nil {
				return err
			}
		}
	})
	if err := g.wait(); !errors.Is(err, errMeasured) {
		return 0, err
	}
	return rate, nil
}

// measureCounter returns the numbers per second that programs take together. Each has its own client.
func measureCounter(ctx context.Context, s *system, open func(libraryClient) counter, programs int, span time.Duration) (float64, error) {
	var counters []counter
	for i := range programs {
		c, err := s.dial(ctx, s.addrs[i%len(s.addrs)])
		if err != nil {
			return 0, err
		}
		defer c.Close()
		counters = append(counters, open(c))
	}
	first, err := counters[0](ctx)
	if err != nil {
		return 0, err
	}

	var taken atomic.Int64
	begun, g := time.Now(), newGroup(ctx)
	for _, next := range counters {
		g.start(func(ctx context.Context) error {
			for ; time.Since(begun) < span; taken.Add(1) {
				if _, err := next(ctx); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := g.wait(); err != nil {
		return 0, err
	}
	rate := float64(taken.Load()) / time.Since(begun).Seconds()
	last, err := counters[0](ctx)
	return rate, expect(last, first+taken.Load()+1, err)
}

const counterFile = programsDir + "/counter"

// nextNumber returns the successor of a counter's value, which is empty at first.
func nextNumber(value []byte) (n int64, err error) {
	if len(value) > 0 {
		n, err = strconv.ParseInt(string(value), 10, 64)
	}
	return n + 1, err
}

func doozerCounter(l libraryClient) counter {
	return func(ctx context.Context) (int64, error) { return l.(doozerClient).increment(ctx, counterFile) }
}

// doozerRecipe runs one of the manual's programs as the restricted user.
type doozerRecipe struct {
	admin   *client.Client
	command []string
	env     []string
}

// doozerRecipes builds the queue's programs in Go, Python and JavaScript.
func (b *bench) doozerRecipes(ctx context.Context, s *system) (runners []recipeRunner, err error) {
	clients, err := filepath.Abs(b.clients)
	if err != nil {
		return nil, err
	}
	source := filepath.Join(clients, "../doc/examples/recipes/queue")
	if err := installTypeScriptClient(ctx, clients, s.dir); err != nil {
		return nil, err
	}
	if err := os.CopyFS(s.dir, os.DirFS(source)); err != nil {
		return nil, err
	}
	program := filepath.Join(s.dir, "queue")
	if out, err := exec.CommandContext(ctx, "go", "-C", source, "build", "-o", program).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the recipe: %w: %s", err, out)
	}

	admin, err := s.admin.doozerConfig().Dial(ctx, s.addrs[0])
	if err != nil {
		return nil, err
	}
	s.clients = append(s.clients, admin)
	env := append(s.cluster.User.Env(), "PYTHONPATH="+filepath.Join(clients, "python/src"), "PYTHONPYCACHEPREFIX="+s.dir)
	for _, command := range [][]string{
		{program}, {"python3", filepath.Join(s.dir, "work_queue.py")}, {"node", filepath.Join(s.dir, "queue.mjs")},
	} {
		runners = append(runners, doozerRecipe{admin, command, env})
	}
	return runners, nil
}

func (r doozerRecipe) fillQueue(ctx context.Context, jobs int) error {
	if _, err := r.admin.Commit(ctx, new(client.Txn).DelRange(client.Range{Dir: "/queue"}, client.Clobber)); err != nil {
		return err
	}
	return commitAll(ctx, r.admin, jobs, func(t *client.Txn, i int) {
		t.Set("/queue/jobs/"+jobName(i), client.Missing, []byte(jobValue))
	})
}

func (r doozerRecipe) runWorker(ctx context.Context) error {
	cmd := exec.Command(r.command[0], r.command[1:]...)
	cmd.Env = append(os.Environ(), r.env...)
	p, err := testcluster.Start("a worker", cmd)
	if err != nil {
		return err
	}
	defer p.Stop()
	select {
	case <-ctx.Done():
		return nil
	case <-p.Ended():
		return fmt.Errorf("a worker has ended: %s", p.Stderr.String())
	}
}

func (r doozerRecipe) countResults(ctx context.Context) (int, error) {
	value, rev, err := r.admin.Get(ctx, "/queue/done/"+jobName(0))
	if err != nil || rev == client.Missing {
		return 0, err
	}
	done, _, err := r.admin.Stat(ctx, "/queue/done")
	return done, expect(string(value), jobResult, err)
}
