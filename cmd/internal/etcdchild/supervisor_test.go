package etcdchild

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto"
)

// child is the life of one child, in virtual time.
type child func(ctx context.Context, hear func(Report)) error

var serving = Report{URL: "http://a:1", Version: "v1"}

// reports returns a child that sends a report for some time, and then fails. Its reports are
// between the ticks, so their order is certain.
func reports(r Report, life time.Duration) child {
	return func(ctx context.Context, hear func(Report)) error {
		for end := time.Now().Add(life); time.Now().Before(end) && wait.Sleep(ctx, ReportEvery/2+time.Microsecond); {
			hear(r)
		}
		return errors.New("it crashed")
	}
}

func failsToStart(context.Context, func(Report)) error { return errors.New("the port is in use") }

// supervise runs children one after the other, and the last one again and again.
func supervise(t *testing.T, children ...child) (*Supervisor, *testcluster.Output) {
	s, log := new(Supervisor), new(testcluster.Output)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		s.Keep(t.Context(), slog.New(slog.NewTextHandler(log, nil)), func(ctx context.Context, hear func(Report)) error {
			next := children[0]
			if len(children) > 1 {
				children = children[1:]
			}
			return next(ctx, hear)
		})
	})
	return s, log
}

// after returns the status after some seconds, at a time when nothing else happens.
func (s *Supervisor) after(seconds int) proto.EtcdStatus {
	time.Sleep(time.Duration(seconds)*time.Second + time.Millisecond)
	return *s.Status()
}

func TestOneCrashLeavesNoProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := supervise(t, reports(serving, 5*time.Second), reports(serving, time.Hour))
		assert.Equal(t, proto.EtcdStatus{}, s.after(0))
		assert.Equal(t, proto.EtcdStatus{Serves: true, URL: "http://a:1", Version: "v1"}, s.after(1))
		assert.Equal(t, proto.EtcdStatus{Serves: true, URL: "http://a:1", Version: "v1", Restarts: 1}, s.after(6))
	})
}

// An alert fires only if the problem lasts, also in the moments in which a child serves.
func TestCrashLoopIsOneProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		short := reports(serving, 10*time.Second)
		s, _ := supervise(t, short, short, short, short, short, reports(serving, time.Hour))
		assert.Equal(t, "it fails again and again: it crashed", s.after(35).Problem)
		for range 70 {
			assert.NotEqual(t, "", s.after(1).Problem)
		}
		assert.Equal(t, "", s.after(steadyAge).Problem)
	})
}

func TestEndOfSteadyChildBeginsNoCrashLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		short := reports(serving, 5*time.Second)
		s, _ := supervise(t, reports(serving, 70*time.Second), short, short, reports(serving, time.Hour))
		assert.Equal(t, proto.EtcdStatus{Serves: true, URL: "http://a:1", Version: "v1", Restarts: 3}, s.after(90))
	})
}

func TestFailedStartsAreLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, log := supervise(t, failsToStart)
		assert.Equal(t, proto.EtcdStatus{Problem: "the port is in use", Restarts: 25}, s.after(100))
		assert.Equal(t, 1, strings.Count(log.String(), "the port is in use"), log.String())
	})
}

func TestFailedStartsAreNoCrashLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := supervise(t, failsToStart, failsToStart, failsToStart, failsToStart, reports(serving, time.Hour))
		assert.Equal(t, proto.EtcdStatus{Serves: true, URL: "http://a:1", Version: "v1", Restarts: 4}, s.after(3))
	})
}

func TestChildWithoutClusterHasProblem(t *testing.T) {
	const problem = "doozer-etcd gets no answers from the cluster"
	synctest.Test(t, func(t *testing.T) {
		s, _ := supervise(t, reports(Report{}, time.Hour))
		assert.Equal(t, proto.EtcdStatus{}, s.after(graceTicks))
		assert.Equal(t, proto.EtcdStatus{Problem: problem}, s.after(100))

		s, _ = supervise(t, reports(Report{URL: "http://a:1", CutOff: true}, time.Hour))
		assert.Equal(t, proto.EtcdStatus{Problem: problem, URL: "http://a:1"}, s.after(1))
	})
}

func TestChildThatCannotServeSaysWhy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := supervise(t, reports(Report{URL: "http://a:1", Problem: "watches wait"}, time.Hour))
		assert.Equal(t, proto.EtcdStatus{Problem: "watches wait", URL: "http://a:1"}, s.after(1))
	})
}

func TestSilentChildIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hangs := func(ctx context.Context, hear func(Report)) error {
			hear(serving)
			<-ctx.Done()
			return errors.New("signal: killed")
		}
		s, log := supervise(t, hangs, reports(serving, time.Hour))
		assert.Equal(t, "", s.after(graceTicks).Problem)
		assert.Equal(t, "doozer-etcd does not answer", s.after(1).Problem)
		assert.Equal(t, proto.EtcdStatus{Serves: true, URL: "http://a:1", Version: "v1", Restarts: 1},
			s.after(hungTicks))
		assert.T(t, strings.Contains(log.String(), "does not answer"), log.String())
	})
}
