package roll

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/ha/doozer/internal/ctl"
)

// A roll holds its lock through "doozer elect" on a node's machine: an election is a lock with a value,
// which here names the operator. That process fails over to another node as any client does, and its
// files are below /ctl, where no quota applies. If "doozer elect" fails, as when sudoers lists only
// "doozer lock", the roll joins the same queue with that command.

const (
	// lockLease is the session lease of the roll's lock. It is long enough to keep the lock through 55 s
	// without a quorum, as when one of two members restarts.
	lockLease = "2m"

	// lockHolder is the shell script that runs while the lock is held. It exits when its input is closed,
	// or when the heartbeats on its input stop, since sshd can take hours to notice that the operator's
	// machine is gone.
	lockHolder = "echo " + lockedLine + `; while [ -n "$(timeout --foreground 2m head -c 1)" ]; do :; done`
	lockedLine = "locked"

	heartbeatInterval = 2 * time.Second
	lockQuiet         = 5 * time.Second  // the delay before a roll prints that it waits for the lock
	releaseLimit      = 10 * time.Second // how long release waits before it kills the connection
)

// lock is a running "doozer elect" or "doozer lock".
type lock struct {
	released chan struct{} // closed to end the process's standard input
	ended    chan struct{}
	err      error // valid once ended is closed
	kill     context.CancelFunc
}

// Read supplies the process's standard input: one byte at each heartbeatInterval, until the lock is
// released.
func (l *lock) Read(p []byte) (int, error) {
	select {
	case <-l.released:
		return 0, io.EOF
	case <-time.After(heartbeatInterval):
		return copy(p, "x"), nil
	}
}

// release ends the process, so that the next roll starts at once. l may be nil.
func (l *lock) release() {
	if l == nil {
		return
	}
	close(l.released)
	defer time.AfterFunc(releaseLimit, l.kill).Stop()
	<-l.ended
	l.kill()
}

// holdLock returns when the roll has the lock. If the lock was lost, holdLock acquires it again. It does
// nothing if NoLock is set.
func (r *roller) holdLock(ctx context.Context) error {
	if r.NoLock {
		return nil
	}
	if r.lock != nil {
		select {
		case <-r.lock.ended:
			r.out.printf("  The lock was lost. Taking it again.")
			r.lock.release()
		default:
			return nil
		}
	}

	locked := r.startLock(ctx)
	for quiet := time.After(lockQuiet); ; {
		select {
		case <-locked:
			return nil
		case <-r.lock.ended:
			if !r.locksPlainly && !errors.Is(r.lock.err, ErrUnreachable) {
				r.out.printf(`"doozer elect" has failed at %s. Trying "doozer lock", which does not name you.`, r.via)
				r.locksPlainly = true
				r.lock.release()
				locked = r.startLock(ctx)
				continue
			}
			return fmt.Errorf("the roll's lock process at %s has exited: %w\n-no-lock continues without the lock", r.via, r.lock.err)
		case <-quiet:
			holder := r.describeHolder(ctx)
			select {
			case <-locked: // this roll has acquired the lock meanwhile
			default:
				r.out.printf("Waiting for %s. -no-lock continues without the lock.", holder)
			}
			quiet = time.After(noteInterval)
		}
	}
}

// describeHolder names the holder of the lock for which this roll waits, or the lock if the holder is
// unknown.
func (r *roller) describeHolder(ctx context.Context) string {
	operator, err := r.query(ctx, r.via, r.doozer("leader", "-o", "raw", ctl.Roll)...)
	if err != nil {
		return "the lock " + ctl.Roll
	}
	return fmt.Sprintf("another roll, by %.100s", operator)
}

// startLock starts the remote process that holds the lock. The channel is closed when the process has
// acquired the lock.
func (r *roller) startLock(ctx context.Context) <-chan struct{} {
	ctx, kill := context.WithCancel(ctx)
	l := &lock{released: make(chan struct{}), ended: make(chan struct{}), kill: kill}
	locked := make(chan struct{})
	noteLocked := sync.OnceFunc(func() { close(locked) })
	args := r.doozer("elect", "-lease", lockLease, ctl.Roll, r.Operator, "sh", "-c", lockHolder)
	if r.locksPlainly {
		args = r.doozer("lock", "-lease", lockLease, ctl.Roll, "sh", "-c", lockHolder)
	}
	cmd := Command{
		Host: r.via, Args: args, Stdin: l, Stderr: r.out.indented(),
		Stdout: &lineWriter{each: func(line string) {
			if line == lockedLine {
				noteLocked()
			}
		}},
	}
	go func() {
		defer close(l.ended)
		if l.err = r.Shell(ctx, cmd); l.err == nil {
			l.err = io.ErrUnexpectedEOF
		}
	}()
	r.lock = l
	return locked
}
