package proto

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"golang.org/x/sys/unix"

	"github.com/ha/doozer/internal/test/kit/poll"
)

// A read ends at TCP's urgent data, although there is more input after it.
func TestPolledUrgentData(t *testing.T) {
	p, _ := startPoller(t, idle)
	_, other := polledPair(t, p, ConnConfig{})
	expectEcho(t, other, "hello")
	frame := AppendFrame(nil, raw("all of it"))
	rc, err := other.(*net.TCPConn).SyscallConn()
	assert.Equal(t, nil, err)
	for range 100 {
		rc.Control(func(fd uintptr) {
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 1) // all comes together
			unix.Write(int(fd), frame[:5])
			unix.Send(int(fd), []byte{0xff}, unix.MSG_OOB)
			unix.Write(int(fd), frame[5:])
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 0)
		})
		expectFrames(t, NewConn(other, ConnConfig{}), []raw{raw("all of it")})
	}
}

// pingEnv makes TestPollerLetsOthersRun the other end, in a separate process.
const pingEnv = "DOOZER_TEST_PING"

// If Go uses one processor, the poller lets other goroutines run between two messages, even if the
// next one arrives very soon.
func TestPollerLetsOthersRun(t *testing.T) {
	if os.Getenv(pingEnv) != "" {
		ping(t)
		return
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))

	var polling atomic.Pointer[Poller]
	var lingers atomic.Bool
	p, _ := startPoller(t, func() bool {
		if p := polling.Load(); p != nil && p.brisk {
			lingers.Store(true)
		}
		return false
	})
	polling.Store(p)
	_, other := polledPair(t, p, ConnConfig{})
	f, err := other.(*net.TCPConn).File()
	assert.Equal(t, nil, err)
	child := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$")
	child.Env = append(os.Environ(), pingEnv+"=1")
	child.ExtraFiles = []*os.File{f}
	stdin, err := child.StdinPipe()
	assert.Equal(t, nil, err)
	stdout, err := child.StdoutPipe()
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, child.Start())
	_, err = io.ReadFull(stdout, make([]byte, 1)) // it is at it
	assert.Equal(t, nil, err)
	used := medianWorkInSleep(t)

	stdin.Close()
	io.Copy(io.Discard, stdout)
	assert.Equal(t, nil, child.Wait())
	assert.Tf(t, !lingers.Load(), "the poller keeps the only processor between two messages, want it to sleep")
	// the runtime takes the processor away after 10 ms
	assert.Tf(t, used < 5*time.Millisecond, "a goroutine waits for %v of other work, want less than 5 ms", used)
}

// medianWorkInSleep returns how much processor time this process usually uses while a goroutine
// sleeps for 0.1 ms. Unlike the duration of the sleep, that does not grow on a busy machine.
func medianWorkInSleep(t *testing.T) time.Duration {
	used := func() time.Duration {
		var ts unix.Timespec
		assert.Equal(t, nil, unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &ts))
		return time.Duration(ts.Nano())
	}

	var all []time.Duration
	for range 101 {
		before := used()
		time.Sleep(100 * time.Microsecond)
		all = append(all, used()-before)
	}
	slices.Sort(all)
	return all[50]
}

// ping sends frames until stdin ends. It sends the next one when the last one has come back.
func ping(t *testing.T) {
	nc, err := net.FileConn(os.NewFile(3, "socket"))
	assert.Equal(t, nil, err)
	c := NewConn(nc, ConnConfig{})
	over := make(chan struct{})
	go func() {
		io.Copy(io.Discard, os.Stdin)
		close(over)
	}()

	for i := 0; ; i++ {
		select {
		case <-over:
			return
		default:
		}

		c.Queue(raw("ping"))
		c.Flush()
		for {
			if _, ok := c.Next(); ok {
				break
			}
			if err := c.Read(); err != nil {
				t.Fatal(err)
			}
		}
		if i == 1000 {
			os.Stdout.Write([]byte("x"))
		}
	}
}

// TestChurn opens and closes thousands of connections in all ways while others are active. No
// connection may get the data of another one, and no descriptor may leak.
func TestChurn(t *testing.T) {
	const workers, rounds = 8, 250
	p, stop := startPoller(t, idle)
	before := descriptors(t)
	churnBeside(t, p, workers, rounds)
	poll.Until(t, "all descriptors are closed", func() bool { return descriptors(t) <= before })
	poll.Until(t, "all numbers are free", func() bool { // a handler notices the end first
		p.mu.Lock()
		defer p.mu.Unlock()
		return len(p.entries) == len(p.free)
	})
	stop()
	assert.T(t, descriptors(t) < before, "those of the poller itself")
}

func churnBeside(t *testing.T, p *Poller, workers, rounds int) {
	var over atomic.Bool
	var talking, churning sync.WaitGroup
	for k := range 4 {
		h, other := polledPair(t, p, ConnConfig{})
		talking.Go(func() {
			for i := 0; !over.Load(); i++ {
				expectEcho(t, other, fmt.Sprint("talk ", k, i))
			}
			other.Close()
			h.ends(t)
		})
	}

	for w := range workers {
		churning.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(w), 0))
			for i := range rounds {
				comeAndGo(t, p, rnd, fmt.Sprint("worker ", w, " round ", i))
			}
		})
	}
	churning.Wait()
	over.Store(true)
	talking.Wait()
}

// large is the size of a frame that takes several reads.
const large = 200_000

// comeAndGo opens a connection, uses it, and ends it in a random way.
func comeAndGo(t *testing.T, p *Poller, rnd *rand.Rand, say string) {
	a, b := tcpPair(t)
	b.SetDeadline(time.Now().Add(time.Minute))
	h := &echo{NewConn(a, ConnConfig{MaxFrame: 1 << 20}), make(chan error, 1)}
	if rnd.IntN(2) == 0 {
		go b.Write(AppendFrame(nil, make(raw, large))) // one that may not be read to its end
	}
	if err := p.Add(h.c, h); err != nil {
		t.Error(err)
	}

	switch rnd.IntN(6) {
	case 0:
		h.c.Close()
	case 1:
		b.(*net.TCPConn).SetLinger(0)
		b.Close()
	case 2:
		b.Close()
	case 3:
		go h.c.Flush()
		h.c.Close()
	case 4:
		b.Write([]byte{0xff, 0xff, 0xff, 0xff})
	default:
		b.Write(AppendFrame(nil, raw(say)))
		awaitEcho(t, NewConn(b, ConnConfig{}), say)
	}
	b.Close()
	h.ends(t)
}

// awaitEcho reads until say comes back. Only a large frame may come before it.
func awaitEcho(t *testing.T, c *Conn, say string) {
	for {
		frame, ok := c.Next()
		switch {
		case ok && string(frame) == say:
			return
		case ok && len(frame) != large:
			t.Errorf("%q instead of %q", frame, say)
			return
		case ok:
			continue
		}
		if err := c.Read(); err != nil {
			t.Errorf("no answer to %q: %v", say, err)
			return
		}
	}
}
