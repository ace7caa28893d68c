package proto

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"github.com/ha/doozer/internal/sys/socket"
	"golang.org/x/sys/unix"
)

// eventsAtOnce is how many connections are read between two calls of the poller's after function.
const eventsAtOnce = 256

// If the last sleep of a poller was shorter than briskTime, it polls for lingerTime before it
// sleeps again. While a cluster agrees on a write, the next message often arrives within
// microseconds, but sleeping and waking up takes at least ten, and several system calls. Single
// requests gain the most.
const (
	briskTime  = 500 * time.Microsecond
	lingerTime = 20 * time.Microsecond
)

// Poller reads many connections in one goroutine, with edge-triggered epoll. With one goroutine for
// each connection, a busy store would spend more time on waking them than on reading, because each
// wakes up, reads one or two requests, and sleeps again.
type Poller struct {
	after   func() bool // called after each round of input: see NewPoller
	epfd    int
	wakes   int             // an eventfd that wakes the poller
	outer   *os.File        // an epoll that reports epfd to the runtime while Run sleeps
	sleeper syscall.RawConn // lets Run wait for outer through the runtime's poller
	alarm   alarm           // set before Run

	// Only Run uses the next four fields.
	events []unix.EpollEvent
	turn   []*entry // the connections to serve now
	again  []*entry // the connections that asked for another call
	brisk  bool     // the last sleep was short, so poll before the next one

	waiting atomic.Bool // Run waits or is about to, so kick has to wake it

	mu      sync.Mutex
	closed  bool
	entries []*entry // indexed by entry.number; nil for unused numbers
	free    []int32
	kicked  []*entry
}

// entry is a polled connection.
type entry struct {
	poller  *Poller
	conn    *Conn
	handler Handler
	sock    *socket.FD // a duplicate of the connection's descriptor
	number  int32
	kicked  bool // the entry is in Poller.kicked; protected by the poller's mutex

	writable bool // EPOLLOUT is requested; protected by the connection's mutex

	// Only Run uses the following fields.
	events uint32 // the epoll events to handle when the entry is next served
	turn   bool   // the entry is already scheduled (in Poller.turn or Poller.again), or has ended
}

// closingEvents are the epoll events after which a short read does not prove that the input is drained:
// see inputState.
const closingEvents = unix.EPOLLRDHUP | unix.EPOLLHUP | unix.EPOLLERR | unix.EPOLLPRI

// inputEvents are the events that each connection is registered for.
const inputEvents = unix.EPOLLIN | closingEvents | unix.EPOLLET

// wakeNumber identifies the poller's wake-up eventfd in epoll events.
const wakeNumber = -1

// NewPoller returns a poller. Its goroutine calls after each time it has served all input. While
// after returns true, the poller calls it again and does not wait.
func NewPoller(after func() bool) (*Poller, error) {
	p := &Poller{after: after, epfd: -1, wakes: -1, events: make([]unix.EpollEvent, eventsAtOnce)}
	if err := p.openFiles(); err != nil {
		p.closeFiles()
		return nil, fmt.Errorf("poller: %w", err)
	}
	return p, nil
}

// openFiles opens the descriptors. Go's runtime does not watch p.epfd directly, but through a second
// epoll, p.outer. So input wakes the runtime only while Run sleeps.
func (p *Poller) openFiles() (err error) {
	if p.epfd, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return err
	}
	if p.wakes, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK); err != nil {
		return err
	}
	if err = unix.EpollCtl(p.epfd, unix.EPOLL_CTL_ADD, p.wakes, &unix.EpollEvent{
		Events: unix.EPOLLIN | unix.EPOLLET,
		Fd:     wakeNumber,
	}); err != nil {
		return err
	}

	outer, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return err
	}
	if err := unix.SetNonblock(outer, true); err != nil {
		unix.Close(outer)
		return err
	}

	p.outer = os.NewFile(uintptr(outer), "poller") // non-blocking, so the runtime polls it
	if p.sleeper, err = p.outer.SyscallConn(); err != nil {
		return err
	}
	return unix.EpollCtl(outer, unix.EPOLL_CTL_ADD, p.epfd, &unix.EpollEvent{})
}

func (p *Poller) closeFiles() {
	p.outer.Close()
	unix.Close(p.epfd)
	unix.Close(p.wakes)
	if p.alarm.ring != nil {
		unix.Close(p.alarm.fd)
	}
}

// Add makes the poller call h for c's input. The previous reader must stop. After an error, which
// may be temporary, nothing has changed.
func (p *Poller) Add(c *Conn, h Handler) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err != nil:
		return c.err
	case c.entry != nil || !c.raw.OK():
		return ErrNotPolled
	case c.output.state != outputIdle:
		return errWriting
	}

	sock, err := c.raw.Duplicate()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotPolled, err)
	}

	e := &entry{poller: p, conn: c, handler: h, sock: sock}
	c.entry, c.input.state = e, inputAvailable
	if err := p.addEntry(e); err != nil {
		c.entry = nil
		sock.Close()
		return err
	}
	c.nc.Close() // closes only this descriptor; the socket stays open
	return nil
}

// addEntry gives e a number, registers it with the kernel, and kicks it in case there is input
// already.
func (p *Poller) addEntry(e *entry) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return ErrNotPolled
	}
	if n := len(p.free); n > 0 {
		e.number, p.free = p.free[n-1], p.free[:n-1]
	} else {
		e.number, p.entries = int32(len(p.entries)), append(p.entries, nil)
	}

	p.entries[e.number] = e
	ev := unix.EpollEvent{Events: inputEvents, Fd: e.number}
	if err := unix.EpollCtl(p.epfd, unix.EPOLL_CTL_ADD, e.sock.Number(), &ev); err != nil {
		p.removeEntryLocked(e)
		return fmt.Errorf("%w: %w", ErrNotPolled, err)
	}
	p.kickLocked(e)
	return nil
}

// reportWritable sets whether the kernel reports that the network takes more output of an entry. If
// it does already, an event follows at once. The reports are off while no output waits, because a
// Unix socket causes one each time the other end reads. The caller holds the connection's mutex.
func (p *Poller) reportWritable(e *entry, on bool) {
	if e.writable == on {
		return
	}
	e.writable = on

	ev := unix.EpollEvent{Events: inputEvents, Fd: e.number}
	if on {
		ev.Events |= unix.EPOLLOUT
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed && e.conn.err == nil { // both descriptors are open, so this cannot fail
		unix.EpollCtl(p.epfd, unix.EPOLL_CTL_MOD, e.sock.Number(), &ev)
	}
}

// kick makes the poller serve an entry soon.
func (p *Poller) kick(e *entry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.kickLocked(e)
}

func (p *Poller) kickLocked(e *entry) {
	if p.closed || e.kicked {
		return
	}
	e.kicked = true
	p.kicked = append(p.kicked, e)
	p.wakeLocked()
}

// wakeLocked wakes Run if it is waiting.
func (p *Poller) wakeLocked() {
	if p.waiting.CompareAndSwap(true, false) {
		one := [8]byte{1}
		unix.Write(p.wakes, one[:]) // fails only if a wake-up is already pending
	}
}

// Close ends Run. The connections stay open, but are no longer read, and their waiting output is
// not written.
func (p *Poller) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return // Run may have closed the descriptors
	}
	p.closed = true
	p.waiting.Store(true)
	p.wakeLocked()
}

// Run polls until Close.
func (p *Poller) Run() {
	defer p.closeFiles()
	busy := false
	for {
		n := p.waitForEvents(busy || len(p.again) > 0)
		if !p.gatherTurn(p.events[:n]) {
			return
		}
		if p.alarm.due {
			p.alarm.ringIfDue()
		}
		for i, e := range p.turn {
			p.serveEntry(e)
			if i%serveBetween == serveBetween-1 {
				p.alarm.ringIfDue()
			}
		}
		p.turn = clearEntries(p.turn)
		busy = p.after()
	}
}

// gatherTurn collects the entries to serve: those with events, those that were kicked, and those
// that asked for another call. It returns false if the poller is closed.
func (p *Poller) gatherTurn(events []unix.EpollEvent) bool {
	p.turn, p.again = p.again, p.turn
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range events {
		switch ev := &events[i]; {
		case ev.Fd == wakeNumber:
		case ev.Fd == alarmNumber:
			p.alarm.due = true
		case p.entries[ev.Fd] != nil:
			e := p.entries[ev.Fd]
			e.events |= ev.Events
			p.addToTurn(e)
		}
	}

	for _, e := range p.kicked {
		e.kicked = false
		e.events |= unix.EPOLLOUT // the poller may have to write
		p.addToTurn(e)
	}
	p.kicked = clearEntries(p.kicked)
	return !p.closed
}

func (p *Poller) addToTurn(e *entry) {
	if !e.turn {
		e.turn = true
		p.turn = append(p.turn, e)
	}
}

// serveEntry serves an entry once.
func (p *Poller) serveEntry(e *entry) {
	c, ev := e.conn, e.events
	e.events = 0
	if ev&unix.EPOLLOUT != 0 {
		c.onWritable()
	}
	if ev&(unix.EPOLLIN|closingEvents) != 0 {
		c.input.noteEvent(ev&closingEvents == 0)
	}

	again, err := e.handler.Input()
	switch {
	case err != nil: // e.turn stays true, which keeps the entry from being scheduled again
		c.endWith(err)
		p.removeEntry(e)
	case again:
		p.again = append(p.again, e)
	default:
		e.turn = false
	}
}

// removeEntry removes an entry. Its number can be used again.
func (p *Poller) removeEntry(e *entry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.removeEntryLocked(e)
}

func (p *Poller) removeEntryLocked(e *entry) {
	p.entries[e.number] = nil
	p.free = append(p.free, e.number)
}

// waitForEvents returns the number of available events. If there are none and busy is false, it
// waits.
func (p *Poller) waitForEvents(busy bool) int {
	if n := p.takeEvents(); n > 0 || busy {
		return n
	}
	if p.brisk {
		if n := p.pollBriefly(); n > 0 {
			return n
		}
	}

	p.waiting.Store(true)
	defer p.waiting.Store(false)
	if p.isKicked() {
		return 0
	}

	begun := time.Now()
	n := p.sleepForEvents()
	// Never busy-poll with a single processor, where other goroutines run only while the poller sleeps.
	p.brisk = time.Since(begun) < briskTime && runtime.GOMAXPROCS(0) > 1
	return n
}

// pollBriefly checks for events repeatedly for a short time. It lets other processes run first,
// because they may be about to send the next message.
func (p *Poller) pollBriefly() int {
	for begun := time.Now(); time.Since(begun) < lingerTime; {
		syscall.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0)
		if n := p.takeEvents(); n > 0 {
			return n
		}
	}
	return 0
}

// sleepForEvents waits with the runtime's poller. A thread that blocks in epoll_wait would keep its
// processor until the runtime's monitor takes it away, which makes an idle node much more
// expensive.
func (p *Poller) sleepForEvents() (n int) {
	p.setOuterEvents(unix.EPOLLIN)
	defer p.setOuterEvents(0)
	p.sleeper.Read(func(uintptr) bool {
		n = p.takeEvents()
		return n > 0
	})
	return n
}

// setOuterEvents sets which events of p.epfd reach Go's runtime through p.outer, the second epoll.
func (p *Poller) setOuterEvents(events uint32) {
	p.sleeper.Control(func(outer uintptr) {
		unix.EpollCtl(int(outer), unix.EPOLL_CTL_MOD, p.epfd, &unix.EpollEvent{Events: events})
	})
}

// takeEvents fetches the available events. It never blocks, so the runtime does not need to know
// about the system call.
func (p *Poller) takeEvents() int {
	n, _, errno := syscall.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(p.epfd), uintptr(unsafe.Pointer(&p.events[0])),
		uintptr(len(p.events)), 0, 0, 0)
	if errno != 0 {
		return 0
	}
	return int(n)
}

func (p *Poller) isKicked() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.kicked) > 0 || p.closed
}

// clearEntries returns s with length 0, and clears the references in it.
func clearEntries(s []*entry) []*entry {
	clear(s)
	return s[:0]
}
