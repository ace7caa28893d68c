package extremes

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"
)

// Answers counts the answers that some connections have read, and says how they read. Any goroutine may use it.
// The zero value reads everything at once.
type Answers struct {
	rate      int    // the bytes that each connection reads in a second; 0: no limit
	mostBytes int64  // the connections stop reading when they have read so much together; 0: no limit
	onRead    func() // if not nil, it is called after each read from the network

	all, accepted, bytes atomic.Int64 // counts of answers and of their parts

	ended   atomic.Int64 // requests whose last answer has arrived
	closed  atomic.Int64 // connections that the node has closed
	cut     atomic.Int64 // answers that the node has begun, and not finished
	refusal atomic.Pointer[string]
}

// Note counts an answer, or a part of one.
func (a *Answers) Note(isAccepted bool, bytes int) {
	a.bytes.Add(int64(bytes))
	a.all.Add(1)
	if isAccepted {
		a.accepted.Add(1)
	}
}

// noteRefusal keeps the text of the first error. isAmid says that a part of the answer came before it.
func (a *Answers) noteRefusal(text string, isAmid bool) {
	a.refusal.CompareAndSwap(nil, &text)
	if isAmid {
		a.cut.Add(1)
	}
}

// noteClosed counts the end of a connection, unless the test has caused it.
func (a *Answers) noteClosed(why error, isAmid bool) {
	if errors.Is(why, net.ErrClosed) || errors.Is(why, errEnough) {
		return
	}
	a.closed.Add(1)
	if isAmid {
		a.cut.Add(1)
	}
}

func (a *Answers) hasEnough() bool { return a.mostBytes > 0 && a.bytes.Load() > a.mostBytes }

func (a *Answers) String() string {
	text := fmt.Sprintf("%d bytes read, %d requests ended, %d refused, %d answers cut off, %d connections closed",
		a.bytes.Load(), a.ended.Load(), a.all.Load()-a.accepted.Load(), a.cut.Load(), a.closed.Load())
	if first := a.refusal.Load(); first != nil {
		text += fmt.Sprintf(", first refusal %q", *first)
	}
	return text
}

var errEnough = errors.New("the test has read enough")

// Pace returns a reader for one connection, which reads as fast as the program says.
func (a *Answers) Pace(conn io.Reader) io.Reader { return &pacedReader{conn: conn, answers: a} }

type pacedReader struct {
	conn    io.Reader
	answers *Answers
	unpaid  int // the bytes that were read since the last pause
}

// pausesPerSecond is how often a slow reader pauses.
const pausesPerSecond = 8

// Read implements io.Reader.
func (r *pacedReader) Read(p []byte) (int, error) {
	a := r.answers
	if a.hasEnough() {
		return 0, errEnough
	}
	if a.rate > 0 && r.unpaid >= a.rate/pausesPerSecond {
		time.Sleep(time.Duration(r.unpaid) * time.Second / time.Duration(a.rate))
		r.unpaid = 0
	}
	n, err := r.conn.Read(p)
	r.unpaid += n
	if a.onRead != nil {
		a.onRead()
	}
	return n, err
}
