package e2e

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// SIGTERM and SIGINT end a node cleanly, even while clients use it and do not go.
func TestSignals(t *testing.T) {
	t.Parallel()
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		n := startNode(t, s.String(), "-w", "127.0.0.1:0")
		w, err := n.c.Watch(timed(t), "/**", 1<<52)
		assert.Equal(t, nil, err)
		defer w.Close()
		page := request(t, n.web+"events")
		defer page.Body.Close()
		l := newLoad(t, time.Millisecond)
		l.through(n.addr, 2)
		poll.UntilNil(t, "writes", func() error { _, _, err := n.c.Get(timed(t), "/load/shared"); return err })
		began := time.Now()
		n.Signal(s)
		assert.Equal(t, 0, n.status(t, patience))
		t.Logf("%v: ended within %v", s, time.Since(began).Round(time.Millisecond))
		l.end()
	}
}

// A signal also ends a node that is still trying to attach.
func TestSignalWhileAttaching(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections, and never answers
	assert.Equal(t, nil, err)
	defer l.Close()
	p := start(t, "A", "-l", "127.0.0.1:0", "-w", "false", "-a", l.Addr().String())
	conn, err := l.Accept()
	assert.Equal(t, nil, err)
	defer conn.Close()
	p.Signal(syscall.SIGTERM)
	assert.Equal(t, 0, p.status(t, patience))
}

// fullPipe returns the write end of a pipe that is full.
func fullPipe(t *testing.T) *os.File {
	t.Helper()
	r, w, err := os.Pipe()
	assert.Equal(t, nil, err)
	t.Cleanup(func() { r.Close(); w.Close() })
	raw, err := w.SyscallConn()
	assert.Equal(t, nil, err)
	var full error
	err = raw.Write(func(fd uintptr) bool {
		for full == nil {
			_, full = syscall.Write(int(fd), make([]byte, 1<<16))
		}
		return true
	})
	assert.Equal(t, nil, err)
	require.ErrorIs(t, full, syscall.EAGAIN)
	return w
}

// A node hangs while it ends, here because its log output is not read. A second signal ends it at
// once.
func TestSecondSignal(t *testing.T) {
	t.Parallel()
	addr := freeAddr(t)
	cmd := exec.Command("doozerd", "-l", addr, "-w", "false")
	cmd.Stderr = fullPipe(t)
	p := startCommand(t, "A", cmd)
	poll.UntilNil(t, "it listens", func() error {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			c.Close()
		}
		return err
	})

	p.Signal(syscall.SIGTERM)
	pause(200 * time.Millisecond)
	assert.T(t, p.Alive())
	poll.UntilNil(t, "another signal ends it", func() error {
		// two signals count as one if they arrive before it handles the first
		p.Signal(syscall.SIGTERM)
		if p.Alive() {
			return errors.New("it runs")
		}
		return nil
	})
	assert.Equal(t, -1, p.status(t, patience)) // ended by the signal
}

// -v and -h are not errors.
func TestVersion(t *testing.T) {
	t.Parallel()
	p := start(t, "doozerd", "-v")
	assert.Equal(t, 0, p.status(t, patience))
	assert.T(t, oneLine(p.Stdout.String(), "doozerd "), p.Stdout.String())
	assert.Equal(t, "", p.Stderr.String())
	for _, help := range []string{"-h", "help"} {
		p = start(t, "doozerd", help)
		assert.Equal(t, 0, p.status(t, patience))
		assert.Equal(t, "", p.Stderr.String())
		for _, flag := range []string{"-peers", "-cluster-name", "-fill", "-hist", "-listen", "-pulse", "-timeout", "-v", "-http"} {
			assert.T(t, strings.Contains(p.Stdout.String(), "\n  "+flag), flag)
		}
	}
}

// taken listens at a host and port, and returns the address.
func taken(t *testing.T, hostport string) string {
	t.Helper()
	l, err := net.Listen("tcp", hostport)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { l.Close() })
	return l.Addr().String()
}

// A node that cannot start prints the reason in one line, and exits with status 1.
func TestCannotBegin(t *testing.T) {
	t.Parallel()
	port := taken(t, "127.0.0.1:0")
	n := startNode(t, "A", "-c", "one")
	for _, c := range []struct {
		name, args, says string
	}{
		{"port in use", "-w false -l " + port, "address already in use"},
		{"given port of the page in use", "-l 127.0.0.1:0 -w " + port, "address already in use"},
		{"other cluster", "-w false -l 127.0.0.1:0 -c two -a " + n.addr, "one"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			p := start(t, c.name, strings.Fields(c.args)...)
			assert.Equal(t, 1, p.status(t, patience))
			if s := p.Stderr.String(); !oneLine(s, "doozerd: ") || !strings.Contains(s, c.says) {
				t.Errorf("it says %q, and should of %q", s, c.says)
			}
		})
	}
}

// Wrong flags are reported in one line, with status 2.
func TestWrongFlags(t *testing.T) {
	t.Parallel()
	for _, args := range []string{
		"-juggle", "-timeout soon", "-timeout -1", "-timeout 0.1", "-hist many", "-hist 0", "-fill", "stray",
		"-l 127.0.0.1", "-a nowhere", "-w nowhere", "-c a/b",
	} {
		p := start(t, args, strings.Fields("-l 127.0.0.1:0 -w false "+args)...)
		assert.Equal(t, 2, p.status(t, patience))
		s := p.Stderr.String()
		flag := strings.TrimPrefix(strings.Fields(args)[0], "-")
		assert.T(t, oneLine(s, "doozerd: ") && strings.Contains(s, flag), s)
	}
}

// If the page's default port is taken, the node uses the next free one and logs that.
func TestPagePortTaken(t *testing.T) {
	t.Parallel()
	const host = "127.86.80.46" // a loopback address that no other test uses
	if l, err := net.Listen("tcp", host+":0"); err != nil {
		testenv.SkipWithout(t, "a second loopback address")
	} else {
		l.Close()
	}

	taken(t, host+":8080")
	p := start(t, "A", "-l", host+":0")
	poll.UntilNil(t, "the page's address is logged", func() error {
		assert.T(t, p.Alive(), p.Stderr.String())
		if !strings.Contains(p.Stderr.String(), "web=http://"+host+":8081/") {
			return net.ErrClosed
		}
		return nil
	})
	request(t, "http://"+host+":8081/")
}
