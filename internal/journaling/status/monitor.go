package status

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
)

// Monitor knows the state of the journal next to a node, whichever program writes it. Only Follow
// reads the disk, so a node stays alive when the disk of its journal hangs. All goroutines can use
// it.
type Monitor struct {
	// IsLocked, if set before Follow, returns false only if no program has the journal open.
	IsLocked func(dir string) bool

	dir     string
	latest  atomic.Pointer[reading]
	failure atomic.Value // failure holds a string that says why the node's child does not write the journal, or "".
	started atomic.Int64 // when the node began to serve, in nanoseconds since 1970
}

// reading is the state of a journal at a time.
type reading struct {
	at         time.Time
	state      proto.OwnJournal
	noSnapshot bool // The writer cannot save the snapshot with which the journal has to begin.
	// ownFault is the part of state.Problem that matters even right after the node's start. It omits the
	// writer's errors in reaching the node, which was down.
	ownFault string
	updated  time.Time // when the writer last saved its status
	hasEnded bool      // The status says that the writer has exited.
	owners   string    // names the owners of the journal's files; set only while permission is denied
}

// NewMonitor returns a Monitor for the journal in dir. The caller runs Follow.
func NewMonitor(dir string) *Monitor { return &Monitor{dir: dir} }

// SetFailure notes why the journal is not written, or "".
func (m *Monitor) SetFailure(why string) { m.failure.Store(why) }

func (m *Monitor) reason() string {
	why, _ := m.failure.Load().(string)
	return why
}

// ErrNoSnapshot is the error of a journal that cannot save the tree with which it has to begin.
var ErrNoSnapshot = errors.New("cannot take a snapshot")

// WriteFailure returns why the journal cannot be written, or "". It also returns "" if the writer only
// waits or warns.
func (m *Monitor) WriteFailure() string {
	last := m.latest.Load()
	if last != nil && last.noSnapshot && !m.isStarting() {
		return m.State().Problem
	}
	return m.reason()
}

// ExplainWait returns whom, the text that says what a node waits for, and appends the journal's failure
// if there is one. m is nil for a node without a journal.
func (m *Monitor) ExplainWait(whom string) string {
	if m == nil || m.reason() == "" {
		return whom
	}
	return whom + "; the journal of this node fails: " + m.withOwners(m.reason())
}

// withOwners appends the owners of the journal's files to the text of a problem, if the problem is a
// denied permission.
func (m *Monitor) withOwners(problem string) string {
	if last := m.latest.Load(); last != nil && last.owners != "" && IsDenied(problem) {
		return problem + " (" + last.owners + ")"
	}
	return problem
}

// reconnectTime is the grace period after a node begins to serve. Within it, the writer's status may
// still be missing, or show errors from the time when the node was down.
const reconnectTime = 10 * time.Second

// NoteStart notes that the node has begun to serve. m is nil for a node without a journal.
func (m *Monitor) NoteStart() {
	if m != nil {
		m.started.Store(time.Now().UnixNano())
	}
}

func (m *Monitor) isStarting() bool {
	return time.Since(time.Unix(0, m.started.Load())) < reconnectTime
}

// Follow reads the state each second until ctx ends. If the disk hangs, Follow can outlast ctx.
func (m *Monitor) Follow(ctx context.Context) {
	for more := true; more; more = wait.Tick(ctx, time.Second) {
		r := readOwnJournal(fsenv.Of(ctx), m.dir)
		m.noteEnd(r)
		if IsDenied(r.state.Problem) || IsDenied(m.reason()) {
			r.owners = DescribeOwners(fsenv.Of(ctx), m.dir)
		}
		m.latest.Store(r)
	}
}

// overdue is the age of the status file from which its writer counts as killed, if the journal is also
// unlocked. A missing lock alone is no proof, because some shared file systems do not show locks.
const overdue = 1200 * time.Millisecond

// noteEnd records a problem in r if the writer has exited or was killed.
func (m *Monitor) noteEnd(r *reading) {
	if r.updated.IsZero() {
		return
	}
	wasKilled := r.at.Sub(r.updated) > overdue && m.IsLocked != nil && !m.IsLocked(m.dir)
	if !r.hasEnded && !wasKilled {
		return
	}
	r.state.Problem = cmp.Or(r.state.Problem, describeLastSign(r.updated))
	if r.updated.UnixNano() > m.started.Load() {
		r.ownFault = r.state.Problem
	}
}

func describeLastSign(at time.Time) string {
	return "the last sign of its program was at " + at.UTC().Format(time.DateTime) + " UTC"
}

// State returns the latest state at once. If Follow has hung for staleForNode, the problem is that
// the disk does not answer.
func (m *Monitor) State() *proto.OwnJournal {
	last := m.latest.Load()
	if last == nil {
		return &proto.OwnJournal{Problem: "its state is not known yet"}
	}
	s := last.state
	if time.Since(last.at) >= staleForNode {
		s.Problem = "its disk does not answer"
	} else if s.Problem != "" {
		if m.isStarting() {
			s.Problem = last.ownFault
		}
		// Prefer what the child has told the node, since the child may be unable to write its status file.
		s.Problem = cmp.Or(m.reason(), s.Problem)
	}
	s.Problem = m.withOwners(s.Problem)
	return &s
}

// readOwnJournal reads the state of the journal in dir.
func readOwnJournal(fsys fsenv.FS, dir string) *reading {
	at := time.Now()
	s, err := Read(fsys, dir)
	if err != nil {
		s = new(Journal)
	}

	j := proto.OwnJournal{Rev: s.Durable, BehindMS: int64(s.LagSeconds * 1000), Version: s.Version}
	j.Verification, j.Syncs, j.DroppedLogLines = s.Verification, s.Syncs, s.DroppedLogLines
	switch {
	case len(s.Errors) > 0:
		j.Problem = joinErrors(s.Errors)
	case err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrIncomplete):
		j.Problem = err.Error()
	case s.Updated.IsZero():
		j.Problem = "it has not begun"
	case time.Since(s.Updated) >= staleForNode:
		j.Problem = describeLastSign(s.Updated)
	}

	_, j.Free, _ = fsys.Space(dir) // 0 stands for unknown
	own := maps.Clone(s.Errors)
	delete(own, Cluster)
	delete(own, Watch)
	return &reading{at, j, s.lacksSnapshot(), joinErrors(own), s.Updated, s.PID == 0, ""}
}

func joinErrors(errs map[Component]string) string {
	return strings.Join(slices.Sorted(maps.Values(errs)), "; ")
}

// lacksSnapshot reports whether the writer fails with ErrNoSnapshot.
func (j *Journal) lacksSnapshot() bool {
	_, fails := j.Errors[Watch]
	return fails && j.NoSnapshot
}
