package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client"
)

// fleetCommand makes this program a part of a fleet. Its argument is a fleetPart in JSON. It prints
// a fleetReport in JSON whenever that changes, and ends if a mirror fails or is wrong.
const fleetCommand = "fleet"

// fleetTarget is the cluster of a program.
type fleetTarget struct {
	Addrs []string // of the nodes
	User  login
}

// fleetPart is the programs of one process.
type fleetPart struct {
	fleetTarget
	Kind         string
	First, Count int           // the numbers of the programs
	AtOnce       int           // its part of startingAtOnce
	StartTime    time.Duration // those in Go start at an even pace in this time, or later

	// Only scripts need these.
	ClientFile   string
	Files        int // of the configuration
	ReportPeriod time.Duration
}

// startingAtOnce limits the programs that have begun, and have not read the configuration yet.
const startingAtOnce = 128

// fleetReport is the state of some programs.
type fleetReport struct {
	Version int // that all of them have; -1 until all have started
	Rereads int // how often a mirror has read its files again
	Dials   int // attempts to connect
	InDoubt int // sessions

	Newest, WithNewest int // the latest version that any of them has, and how many have it
}

// countCurrent returns how many programs have the version that was written last.
func (r fleetReport) countCurrent(version int) int {
	if r.Newest < version {
		return 0
	}
	return r.WithNewest
}

const (
	reportPeriod = 200 * time.Millisecond // between two reports
	doubtPeriod  = time.Second            // between two counts of the sessions in doubt
)

// lastReport returns the last complete report in the output of a process.
func lastReport(output string) fleetReport {
	lines := output[:max(strings.LastIndexByte(output, '\n'), 0)]
	r := fleetReport{Version: -1}
	_ = json.Unmarshal([]byte(lines[strings.LastIndexByte(lines, '\n')+1:]), &r) // there may be none yet
	return r
}

// fleetTally counts what happens to programs. It is safe for concurrent use.
type fleetTally struct {
	programs int
	started  chan struct{} // receives a value when a program has its first configuration

	// Only for the one caller of nextReport.
	inDoubt int
	counted time.Time

	mu      sync.Mutex
	report  fleetReport
	reached map[int]int   // by version: how many programs have it, or a later one
	doubts  []func() bool // for each session that can be in doubt, whether it is
}

func newFleetTally(programs int) *fleetTally {
	return &fleetTally{
		programs: programs,
		started:  make(chan struct{}, programs),
		report:   fleetReport{Version: -1},
		reached:  make(map[int]int),
	}
}

// noteConfig checks the configuration that a program has now: the number of its files, and the text
// of versionFile. had is the version of the program, at first -1. It receives the new one.
func (t *fleetTally) noteConfig(had *int, files int, text string) error {
	version, err := strconv.Atoi(text)
	if err != nil || version < *had || files != configFiles {
		return fmt.Errorf("%w: a mirror has %d files and version %q after version %d", errWrong, files, text, *had)
	}
	if *had < 0 {
		t.started <- struct{}{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for *had < version {
		*had++
		if t.reached[*had]++; t.reached[*had] == t.programs {
			t.report.Version = *had
		}
	}
	t.report.Newest = max(t.report.Newest, version)
	t.report.WithNewest = t.reached[t.report.Newest]
	return nil
}

func (t *fleetTally) noteReread() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.report.Rereads++
}

func (t *fleetTally) noteDial() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.report.Dials++
}

// dial connects, and counts the attempt.
func (t *fleetTally) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	t.noteDial()
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// addSession adds a session that the cluster may end long after its lease.
func (t *fleetTally) addSession(isInDoubt func() bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.doubts = append(t.doubts, isInDoubt)
}

// nextReport returns the present state. It counts the sessions in doubt only after each
// doubtPeriod, because that would otherwise be a tenth of the programs' work.
func (t *fleetTally) nextReport() fleetReport {
	t.mu.Lock()
	r, doubts := t.report, t.doubts
	t.mu.Unlock()
	if time.Since(t.counted) >= doubtPeriod {
		t.inDoubt, t.counted = 0, time.Now()
		for _, isInDoubt := range doubts {
			if isInDoubt() {
				t.inDoubt++
			}
		}
	}
	r.InDoubt = t.inDoubt
	return r
}

// runFleet runs programs until one of them fails.
func runFleet(arg string) error {
	var part fleetPart
	if err := json.Unmarshal([]byte(arg), &part); err != nil {
		return err
	}
	// A collection delays all programs of this process together, which no real fleet suffers.
	debug.SetGCPercent(400)
	runtime.GOMAXPROCS(max(1, runtime.NumCPU()/fleetProcesses)) // idle threads would spin on the nodes' cores

	tally, programs := newFleetTally(part.Count), newGroup(context.Background())
	go func() {
		begun := time.Now()
		for i := range part.Count {
			time.Sleep(time.Until(begun.Add(part.StartTime * time.Duration(i) / time.Duration(part.Count))))
			if i >= part.AtOnce {
				<-tally.started
			}
			file := fmt.Sprint(programsDir, "/", part.First+i)
			programs.start(func(ctx context.Context) error {
				return fmt.Errorf("%s: %w", file, runGoProgram(ctx, part.fleetTarget, file, tally))
			})
		}
	}()

	out := json.NewEncoder(os.Stdout)
	for printed := (fleetReport{Version: -1}); ; {
		if err := pauseFor(programs.ctx, reportPeriod); err != nil {
			return err
		}
		if r := tally.nextReport(); r != printed {
			if err := out.Encode(r); err != nil {
				return err
			}
			printed = r
		}
	}
}

// runGoProgram runs a program that has a Go client of its own, with the default settings. It
// returns when its mirror fails.
func runGoProgram(ctx context.Context, at fleetTarget, file string, tally *fleetTally) error {
	cfg := at.User.doozerConfig()
	cfg.Log, cfg.DialContext = slog.New(rereadCounter{slog.DiscardHandler, tally}), tally.dial
	cfg.Patient = true // the other systems' clients repeat their first dial, too
	c, err := cfg.Dial(ctx, uriOf(at.Addrs))
	if err != nil {
		return err
	}
	defer c.Close()

	r, err := c.Register(ctx, path.Dir(file), path.Base(file), nil)
	if err != nil {
		return err
	}
	tally.addSession(func() bool { return r.State() == client.SessionInDoubt })

	mirror, err := c.Mirror(ctx, configGlob)
	if err != nil {
		return err
	}
	defer mirror.Close()
	version := -1
	for view, err := range mirror.Views(ctx) {
		if err != nil {
			return err
		}
		f, _ := view.Get(versionFile)
		if err := tally.noteConfig(&version, view.Len(), string(f.Value)); err != nil {
			return err
		}
	}
	return mirror.Err()
}

// rereadCounter is the log of a Go client. A mirror logs its glob when it reads its files again.
type rereadCounter struct {
	slog.Handler
	tally *fleetTally
}

// Enabled implements slog.Handler.
func (rereadCounter) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo
}

// Handle implements slog.Handler.
func (c rereadCounter) Handle(_ context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if a.Equal(slog.String("glob", configGlob)) {
			c.tally.noteReread()
		}
	}
	return nil
}
