package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
)

// programPool has the programs that end together, and their sessions. Its zero value is ready for use.
type programPool struct {
	opened atomic.Int64 // spreads etcd's programs over the members

	mu       sync.Mutex
	programs []everydayProgram
	sessions []undo
}

// open returns a new program.
func (pool *programPool) open(at everydayTarget) (everydayProgram, error) {
	p, err := at.openProgram(int(pool.opened.Add(1)))
	if err == nil {
		pool.mu.Lock()
		defer pool.mu.Unlock()
		pool.programs = append(pool.programs, p)
	}
	return p, err
}

// openMany opens programs, some at a time, and calls prepare for each.
func (pool *programPool) openMany(ctx context.Context, at everydayTarget, count int, prepare func(int, everydayProgram) error) error {
	return forEach(ctx, count, func(i int) error {
		p, err := pool.open(at)
		if err != nil {
			return err
		}
		return prepare(i, p)
	})
}

// keepSession makes closeAll end a session, unless err says that there is none. It returns err.
func (pool *programPool) keepSession(end undo, err error) error {
	if err == nil {
		pool.mu.Lock()
		defer pool.mu.Unlock()
		pool.sessions = append(pool.sessions, end)
	}
	return err
}

// register lists an instance until closeAll.
func (pool *programPool) register(ctx context.Context, p everydayProgram, service, name string) error {
	return pool.keepSession(p.register(ctx, service, name))
}

// closeAll ends the sessions, whose expiry would disturb a later job, and closes the programs.
func (pool *programPool) closeAll(ctx context.Context) error {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	err := forEach(ctx, len(pool.sessions), func(i int) error { return pool.sessions[i](ctx) })
	for _, p := range pool.programs {
		_ = p.Close() // etcd's client returns the cancellation of its own context
	}
	pool.programs, pool.sessions = nil, nil
	return err
}

// arrivals waits until all programs have seen a value.
type arrivals struct {
	wanted  atomic.Pointer[string]
	missing atomic.Int64 // the programs that have not seen it
	done    chan struct{}
}

// listener returns the callback of one program. It counts each wanted value once.
func (a *arrivals) listener() func(string) {
	last := ""
	return func(value string) {
		if wanted := a.wanted.Load(); value != last && wanted != nil && value == *wanted && a.missing.Add(-1) == 0 {
			a.done <- struct{}{}
		}
		last = value
	}
}

// await calls cause, and returns when some programs have seen the value.
func (a *arrivals) await(ctx context.Context, programs int, value string, cause undo) error {
	a.wanted.Store(nil)
	a.missing.Store(int64(programs))
	a.wanted.Store(&value)
	if err := cause(ctx); err != nil {
		return err
	}
	select {
	case <-a.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%d of %d programs have not seen %q", a.missing.Load(), programs, value)
	}
}

// jobPrograms runs the programs of a job in Go. The scripts in the directory everyday take the same steps.
type jobPrograms struct {
	everydayTarget
	lasting, ofTurn programPool
	followers       *group // the loops of the lasting programs
	seen            arrivals
}

// jobRun does a job once, and checks the result.
type jobRun func(ctx context.Context) error

// start opens the lasting programs.
func (j *jobPrograms) start(ctx context.Context) (jobRun, error) {
	j.seen.done = make(chan struct{}, 1)
	switch j.Kind {
	case watchJob, waitJob, mirrorJob:
		return j.startNotify(ctx)
	case namesJob:
		return j.startNames(ctx)
	case startJob:
		return j.runStarts, nil
	case lockJob:
		return j.startLocks(ctx)
	case counterJob:
		return j.startCounter(ctx)
	case listJob:
		p, err := j.lasting.open(j.everydayTarget)
		return func(ctx context.Context) error {
			size, err := p.list(ctx, j.Dir)
			return expect(size, j.Files*everydayValueBytes, err)
		}, err
	}
	return nil, fmt.Errorf("there is no job %q", j.Kind)
}

// startFollowers opens the programs that follow changes, and returns one more that causes these.
func (j *jobPrograms) startFollowers(ctx context.Context, follow func(everydayProgram) (following, error)) (everydayProgram, error) {
	err := j.lasting.openMany(ctx, j.everydayTarget, j.Programs, func(_ int, p everydayProgram) error {
		loop, err := follow(p)
		if err == nil {
			j.followers.start(func(context.Context) error { return loop(j.seen.listener()) })
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return j.lasting.open(j.everydayTarget)
}

func (j *jobPrograms) startNotify(ctx context.Context) (jobRun, error) {
	writer, err := j.startFollowers(ctx, func(p everydayProgram) (following, error) {
		switch j.Kind {
		case watchJob:
			return p.watchFile(ctx, j.Key)
		case waitJob:
			return p.waitForFile(ctx, j.Key)
		}
		files, loop, err := p.mirror(ctx, j.Dir, j.Key)
		return loop, expect(files, j.Files, err)
	})
	changes := 0
	return func(ctx context.Context) error {
		changes++
		value := fmt.Sprint(os.Getpid(), "-", changes)
		return j.seen.await(ctx, j.Programs, value, func(ctx context.Context) error { return writer.set(ctx, j.Key, []byte(value)) })
	}, err
}

func (j *jobPrograms) startNames(ctx context.Context) (jobRun, error) {
	server, err := j.startFollowers(ctx, func(p everydayProgram) (following, error) {
		instances, loop, err := p.discover(ctx, j.Service)
		return loop, expect(instances, j.Instances, err)
	})
	servers := 0
	return func(ctx context.Context) error {
		servers++
		var leave undo
		err := j.seen.await(ctx, j.Programs, strconv.Itoa(j.Instances+1), func(ctx context.Context) (err error) {
			leave, err = server.register(ctx, j.Service, fmt.Sprint("new", servers))
			return err
		})
		if err != nil {
			return err
		}
		return j.seen.await(ctx, j.Programs, strconv.Itoa(j.Instances), leave)
	}, err
}

// runStarts starts all programs at once. They last until the end of the turn.
func (j *jobPrograms) runStarts(ctx context.Context) error {
	first := int(j.ofTurn.opened.Load())
	return j.together(ctx, func(i int) error {
		p, err := j.ofTurn.open(j.everydayTarget)
		if err != nil {
			return err
		}
		files, _, err := p.mirror(ctx, j.Dir, j.Key)
		if err := expect(files, j.Files, err); err != nil {
			return err
		}
		instances, _, err := p.discover(ctx, j.Service)
		if err := expect(instances, j.Instances, err); err != nil {
			return err
		}
		return j.ofTurn.register(ctx, p, j.OwnService, fmt.Sprint("server", first+i))
	})
}

func (j *jobPrograms) startLocks(ctx context.Context) (jobRun, error) {
	var holders atomic.Int64
	locks := make([]lockTaker, j.Programs)
	err := j.lasting.openMany(ctx, j.everydayTarget, j.Programs, func(i int, p everydayProgram) error {
		take, end, err := p.locker(ctx, j.Lock)
		locks[i] = take
		return j.lasting.keepSession(end, err)
	})
	return func(ctx context.Context) error {
		return j.together(ctx, func(i int) error {
			for range j.Each {
				release, err := locks[i](ctx)
				if err != nil {
					return err
				}
				isAlone := holders.Add(1) == 1
				runtime.Gosched() // lets a second holder run
				if holders.Add(-1); !isAlone {
					return errors.New("the lock has two holders")
				}
				if err := release(ctx); err != nil {
					return err
				}
			}
			return nil
		})
	}, err
}

func (j *jobPrograms) startCounter(ctx context.Context) (jobRun, error) {
	programs, last, total := make([]everydayProgram, j.Programs), make([]int64, j.Programs), int64(0)
	err := j.lasting.openMany(ctx, j.everydayTarget, j.Programs, func(i int, p everydayProgram) error {
		programs[i] = p
		return p.set(ctx, j.Key, []byte("0"))
	})
	return func(ctx context.Context) error {
		err := j.together(ctx, func(i int) (err error) {
			for n := 0; n < j.Each && err == nil; n++ {
				last[i], err = programs[i].increment(ctx, j.Key)
			}
			return err
		})
		total += int64(j.operations())
		return expect(slices.Max(last), total, err)
	}, err
}

// together calls f for all programs of the job at the same time.
func (j everydayJob) together(ctx context.Context, f func(program int) error) error {
	calls := newGroup(ctx)
	for i := range j.Programs {
		calls.start(func(context.Context) error { return f(i) })
	}
	return calls.wait()
}
