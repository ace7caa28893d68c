package peer

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

// jobs is work for an executor, as an inbox is. Its turns close the channels that were added.
type jobs struct {
	exec *executor
	turn func() // runs in each turn after the work was taken

	mu    sync.Mutex
	waits []chan struct{}
}

func newJobs() *jobs {
	j := &jobs{turn: func() {}}
	j.exec = newExecutor(j.runOnce)
	return j
}

func (j *jobs) add() (done <-chan struct{}) {
	c := make(chan struct{})
	j.mu.Lock()
	defer j.mu.Unlock()
	j.waits = append(j.waits, c)
	j.exec.pending.Store(true)
	return c
}

func (j *jobs) runOnce() {
	j.mu.Lock()
	taken := j.waits
	j.waits = nil
	j.exec.pending.Store(false)
	j.mu.Unlock()
	j.turn()
	for _, c := range taken {
		close(c)
	}
}

// afterWork are the calls by which goroutines ensure that their work is done.
var afterWork = map[string]func(*executor){
	"a caller":          (*executor).runPending,
	"the loop is woken": (*executor).wakeLoop,
	"a poller":          pollUntilDone,
	"a poller's timer": func(e *executor) {
		e.tick()
		pollUntilDone(e)
	},
}

func pollUntilDone(e *executor) {
	for e.pollDone() {
	}
}

// TestWorkAddedDuringATurn adds work while another goroutine runs a turn that has taken its work
// already. No tick comes.
func TestWorkAddedDuringATurn(t *testing.T) {
	for _, lowLoad := range []bool{false, true} {
		for first, runs := range afterWork {
			for second, adds := range afterWork {
				synctest.Test(t, func(t *testing.T) {
					j := newJobs()
					j.exec.lowLoad.Store(lowLoad)
					ctx, stop := context.WithCancel(t.Context())
					defer stop()

					go j.exec.run(ctx, nil)
					late := make(chan (<-chan struct{}), 1)
					j.turn = sync.OnceFunc(func() {
						added := make(chan struct{})
						go func() {
							late <- j.add()
							adds(j.exec)
							close(added)
						}()
						<-added // it does not wait for the turn
					})

					early := j.add()
					runs(j.exec)
					synctest.Wait()
					for _, done := range []<-chan struct{}{early, <-late} {
						select {
						case <-done:
						default:
							t.Errorf("low load %v, %s runs the turn, %s adds work: it is left behind",
								lowLoad, first, second)
						}
					}
				})
			}
		}
	}
}

// TestNoWorkIsLeftBehind has goroutines add work at the same moment, and wait for it. Only a
// wake-up that is lost stops them all, since no tick comes.
func TestNoWorkIsLeftBehind(t *testing.T) {
	useAllCores(t)
	const rounds = 20000
	for first, one := range afterWork {
		for second, other := range afterWork {
			j := newJobs()
			turns := 0
			j.turn = func() {
				turns++
				j.exec.lowLoad.Store(turns%7 > 0)
			}

			ctx, stop := context.WithCancel(t.Context())
			go j.exec.run(ctx, nil)
			var added sync.WaitGroup
			for range rounds / len(afterWork) {
				var done [2]<-chan struct{}
				for i, after := range []func(*executor){one, other} {
					added.Go(func() {
						done[i] = j.add()
						after(j.exec)
					})
				}
				added.Wait()
				for _, c := range done {
					select {
					case <-c:
					case <-time.After(patience):
						t.Fatal(fmt.Sprint("left behind: ", first, ", ", second))
					}
				}
			}
			stop()
		}
	}
}

// TestStopEndsTurns stops an executor while others add work: no turn runs afterwards.
func TestStopEndsTurns(t *testing.T) {
	useAllCores(t)
	for range 100 {
		j := newJobs()
		running, stopped := 0, false
		j.turn = func() {
			running++
			assert.T(t, !stopped)
			running--
		}

		var adding sync.WaitGroup
		for _, after := range afterWork {
			adding.Go(func() {
				for range 100 {
					j.add()
					after(j.exec)
				}
			})
		}

		j.exec.stop()
		assert.Equal(t, 0, running)
		stopped = true
		adding.Wait()
		assert.T(t, !j.exec.tryTurn())
	}
}

// TestLoopSleepsDuringATurn adds work and wakes the loop's goroutine while a poller runs a long
// turn. That goroutine has to sleep, and not to try again and again. The time in a synctest bubble
// stands still until all goroutines sleep.
func TestLoopSleepsDuringATurn(t *testing.T) {
	defer time.AfterFunc(patience, func() {
		panic("the loop's goroutine does not sleep during the turn of another")
	}).Stop()
	synctest.Test(t, func(t *testing.T) {
		j := newJobs()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go j.exec.run(ctx, nil)
		var late <-chan struct{}
		j.turn = sync.OnceFunc(func() {
			late = j.add()
			j.exec.wakeLoop()
			time.Sleep(time.Second)
		})
		j.add()
		pollUntilDone(j.exec)
		<-late
	})
}

// TestLongTurnBlocksNobody leaves the rest of a turn to another goroutine. Work that comes
// meanwhile is done afterwards.
func TestLongTurnBlocksNobody(t *testing.T) {
	for name, runs := range afterWork {
		synctest.Test(t, func(t *testing.T) {
			j := newJobs()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			go j.exec.run(ctx, nil)
			release, ended := make(chan struct{}), false
			j.turn = sync.OnceFunc(func() {
				j.exec.continuation = func() {
					<-release
					ended = true
				}
			})

			j.add()
			runs(j.exec) // it would never return
			synctest.Wait()
			late := j.add()
			runs(j.exec)
			synctest.Wait()
			assert.T(t, !ended, name)
			close(release)
			synctest.Wait()
			assert.T(t, ended, name)
			<-late
		})
	}
}

// useAllCores overrides the single thread that `make race` gives this package.
func useAllCores(t *testing.T) {
	before := runtime.GOMAXPROCS(runtime.NumCPU())
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
}

// The goroutine that runs a turn may recover from panics, as that of an HTTP request does.
func TestPanicInTurnEndsTheProcess(t *testing.T) {
	const variable = "TEST_PANIC_IN_A_TURN"
	if os.Getenv(variable) != "" {
		defer func() { _ = recover() }()
		j := newJobs()
		j.turn = func() { panic("a bug") }
		j.exec.lowLoad.Store(true)
		j.add()
		j.exec.runPending()
		return
	}

	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestPanicInTurnEndsTheProcess$")
	cmd.Env = append(os.Environ(), variable+"=1", "GOTRACEBACK=")
	out, err := cmd.CombinedOutput()
	assert.T(t, err != nil && strings.Contains(string(out), "panic: a bug"), err, string(out))
	assert.T(t, strings.Contains(string(out), "tryTurn"), "the report lacks the turn's stack:", string(out))
}
