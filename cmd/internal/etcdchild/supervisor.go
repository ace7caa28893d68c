package etcdchild

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/ha/doozer/internal/load"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
)

// Supervisor keeps the child running, and knows its state. The zero value is ready for use.
type Supervisor struct {
	mu       sync.Mutex
	report   Report // the latest one of the present child
	age      int    // of that child, in ticks
	silence  int    // ticks since that report
	lastEnd  string // why the child before it has ended
	crashes  int    // children in a row that served, and did not reach steadyAge
	restarts int64
}

// Times are counted in ticks of ReportEvery. So a pause of the whole machine does not count.
const (
	graceTicks = 10 // a child that starts or is silent for longer has a problem
	hungTicks  = 30 // a child that is silent for longer is replaced
	steadyAge  = 60 // a child of this age has ended a crash loop
)

// crashLoop is the number of crashes from which a child has a problem although it serves. Otherwise
// each restart would end the alert before it fires.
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

// Keep calls run, as for [Program.Run], and again whenever that returns. It returns after ctx has
// ended, and then the child.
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

// noteEnd forgets a child. It reports whether the child had reached steadyAge, and whether its end
// is more than another failed start with the same reason.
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
