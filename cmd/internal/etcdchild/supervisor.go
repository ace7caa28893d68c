package etcdchild

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
)

// Supervisor keeps the child running, and knows its state. The zero value is ready for use.
type Supervisor struct {
	mu       sync.Mutex
	report   Report // the running child's latest report
	age      int    // the running child's age, in ticks
	silence  int    // the ticks since the latest report
	lastEnd  string // why the previous child has exited
	crashes  int    // how many children in a row have served, but exited before steadyAge
	restarts int64
}

// These times are in ticks, one per ReportEvery. Unlike a clock, the count stands still while the whole
// machine is paused, so such a pause does not make the child look hung.
const (
	graceTicks = 10 // a longer start or silence is reported as a problem
	hungTicks  = 30 // a child that is silent for longer is replaced
	steadyAge  = 60 // a child that reaches this age resets the count of crashes
)

// crashLoop is the number of crashes in a row from which Status reports a problem even while the child
// serves. Otherwise each restart would reset the alert before it fires.
const crashLoop = 3

// The pause before the child is started again. It doubles until a child reaches steadyAge.
const (
	firstPause = 100 * time.Millisecond
	lastPause  = 5 * time.Second
)

var (
	errHung  = errors.New(ProgramName + " does not answer")
	errEnded = errors.New(ProgramName + " has ended")
)

// Keep keeps a child running: it calls run, which behaves like [Program.Run], again whenever run
// returns. Keep returns once ctx has ended and the child has exited.
func (s *Supervisor) Keep(ctx context.Context, log *slog.Logger, run func(context.Context, func(Report)) error) {
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		err := s.runChild(ctx, run)
		if ctx.Err() != nil {
			return
		}

		steady, news := s.noteEnd(err)
		if steady {
			pause = firstPause
		}
		if news {
			log.Error("etcd's port is not served; trying again", "err", err)
		}
		if !wait.Sleep(ctx, pause) {
			return
		}
	}
}

// runChild runs one child, ends it if it hangs, and returns why it has ended.
func (s *Supervisor) runChild(ctx context.Context, run func(context.Context, func(Report)) error) error {
	var ticking sync.WaitGroup
	defer ticking.Wait()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	ticking.Go(func() {
		for wait.Sleep(ctx, ReportEvery) {
			if hung := s.tick(); hung {
				end(errHung)
			}
		}
	})

	err := run(ctx, s.hear)
	return cmp.Or(context.Cause(ctx), err, errEnded)
}

func (s *Supervisor) hear(r Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report, s.silence = r, 0
}

func (s *Supervisor) tick() (hung bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.age++
	s.silence++
	if s.age == steadyAge {
		s.crashes = 0
	}
	return s.silence > hungTicks
}

// noteEnd resets the state after a child has exited. steady says that the child had reached steadyAge.
// news says that the exit is worth logging, because it is not just another failed start with the same
// reason.
func (s *Supervisor) noteEnd(why error) (steady, news bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	served := s.report.URL != ""
	steady, news = s.age >= steadyAge, served || why.Error() != s.lastEnd
	if served && !steady {
		s.crashes++
	}
	s.report, s.age, s.silence, s.lastEnd = Report{}, 0, 0, why.Error()
	s.restarts++
	return steady, news
}

// Status returns the state of the child, for the node's status.
func (s *Supervisor) Status() *proto.EtcdStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := &proto.EtcdStatus{URL: s.report.URL, Version: s.report.Version, Restarts: s.restarts}
	switch {
	case s.silence > graceTicks:
		st.Problem = errHung.Error()
	case st.URL == "" && s.age > graceTicks, s.report.CutOff:
		st.Problem = ProgramName + " gets no answers from the cluster"
	case st.URL == "":
		st.Problem = s.lastEnd
	case s.report.Problem != "":
		st.Problem = s.report.Problem
	case s.crashes >= crashLoop:
		st.Serves, st.Problem = true, "it fails again and again: "+s.lastEnd
	default:
		st.Serves = true
	}
	return st
}

// Load returns the load of the child's clients. It is empty if the child is silent.
func (s *Supervisor) Load() load.Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.silence > graceTicks {
		return load.Report{}
	}
	return s.report.Load
}
