package memdisk

import (
	"errors"
	"io/fs"
	"syscall"
	"time"
)

var (
	// ErrKilled is the error of all calls of a process that has ended.
	ErrKilled = errors.New("the process was killed")

	// ErrSkipSync, from the function of Intercept, lets a sync succeed without saving anything. It
	// plants the bug of a missing sync.
	ErrSkipSync = errors.New("the sync is skipped")
)

// Op is a kind of call.
type Op string

// The kinds of calls.
const (
	Open     Op = "open" // without O_CREATE and O_TRUNC
	Create   Op = "create"
	Close    Op = "close"
	Read     Op = "read"
	Seek     Op = "seek"
	Write    Op = "write"
	Truncate Op = "truncate"
	Sync     Op = "sync"
	List     Op = "readdir"
	Stat     Op = "stat"
	Chmod    Op = "chmod"
	Mkdir    Op = "mkdir"
	Rename   Op = "rename"
	Remove   Op = "remove"
	Lock     Op = "flock"
)

// Call is a call of a process.
type Call struct {
	Op   Op
	Path string // of an open file, the path with which it was opened; of a Rename, the old one
}

// Process is the view that one program has of a Disk. It implements fsenv.FS.
type Process struct {
	disk   *Disk
	killed chan struct{} // closed when the process has ended

	// The mutex of the Disk guards these.
	resumed chan struct{} // closed by Resume; nil: it is not paused
	files   map[*file]bool
}

// Start returns a new process.
func (d *Disk) Start() *Process {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := &Process{disk: d, killed: make(chan struct{}), files: make(map[*file]bool)}
	d.processes[p] = true
	return p
}

// Kill ends the process, as kill -9 does. Its files are closed, and its locks end. Its calls fail
// with ErrKilled and change nothing, also those that wait now. What it wrote stays in the page
// cache.
func (p *Process) Kill() {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	p.end()
}

func (p *Process) end() {
	if !p.disk.processes[p] {
		return
	}
	delete(p.disk.processes, p)
	close(p.killed)
	for f := range p.files {
		f.release()
	}
}

// Pause makes all calls of the process wait until Resume or its end. It keeps its locks.
func (p *Process) Pause() {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	if p.resumed == nil {
		p.resumed = make(chan struct{})
	}
}

// Resume ends a pause, if there is one.
func (p *Process) Resume() {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	if p.resumed != nil {
		close(p.resumed)
		p.resumed = nil
	}
}

// call is the way of each call to the disk. It waits as long as the faults require, and then runs
// do with the mutex held. Errors are of type *fs.PathError.
func (p *Process) call(op Op, path string, do func() error) error {
	err := p.prepare(Call{op, path})
	if err == nil {
		err = p.whileRunning(func() error {
			if p.disk.failsAtOnce(op) {
				return syscall.EIO
			}
			return do()
		})
	}
	if err == nil || op == Sync && errors.Is(err, ErrSkipSync) {
		return nil
	}
	return &fs.PathError{Op: string(op), Path: path, Err: err}
}

// prepare runs the function of Intercept, and lets the time of a sync pass.
func (p *Process) prepare(c Call) error {
	var intercept func(Call) error
	var takes time.Duration
	err := p.whileRunning(func() error {
		intercept = p.disk.intercept
		if c.Op == Sync {
			takes = p.disk.drawSyncTime()
		}
		return nil
	})
	if err == nil && intercept != nil {
		err = intercept(c)
	}
	if err != nil || takes == 0 {
		return err
	}

	select {
	case <-time.After(takes):
		return nil
	case <-p.killed:
		return ErrKilled
	}
}

// whileRunning waits until the process is not paused, and calls do with the mutex held.
func (p *Process) whileRunning(do func() error) error {
	d := p.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.processes[p] && p.resumed != nil {
		resumed := p.resumed
		d.mu.Unlock()
		select {
		case <-resumed:
		case <-p.killed:
		}
		d.mu.Lock()
	}

	if !d.processes[p] {
		return ErrKilled
	}
	return do()
}

func (d *Disk) drawSyncTime() time.Duration {
	least, spread := d.backlog()+d.faults.MinSync, d.faults.MaxSync-d.faults.MinSync
	if spread <= 0 {
		return least
	}
	return least + time.Duration(d.random.Int64N(int64(spread)+1))
}

// backlog returns how long the disk needs for the writes so far.
func (d *Disk) backlog() time.Duration { return max(0, time.Until(d.busyUntil)) }

func (d *Disk) addBacklog(bytes int) {
	if d.faults.Rate > 0 {
		d.busyUntil = time.Now().Add(d.backlog() + time.Duration(bytes)*time.Second/time.Duration(d.faults.Rate))
	}
}

// failsAtOnce draws whether a call fails without any effect. Writes and syncs have one when they
// fail, so they draw by themselves.
func (d *Disk) failsAtOnce(op Op) bool {
	switch op {
	case Read, List:
		return d.happens(d.faults.ReadErrors)
	case Create, Truncate, Chmod, Mkdir, Rename, Remove:
		return d.happens(d.faults.WriteErrors)
	}
	return false
}

// happens returns true with a chance.
func (d *Disk) happens(chance float64) bool { return chance > 0 && d.random.Float64() < chance }
