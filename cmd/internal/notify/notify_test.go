package notify

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestTell(t *testing.T) {
	var s Socket
	t.Setenv("NOTIFY_SOCKET", "")
	assert.Equal(t, nil, s.Tell(Ready))
	path := filepath.Join(t.TempDir(), "notify")
	t.Setenv("NOTIFY_SOCKET", path)
	assert.NotEqual(t, nil, s.Tell(Ready))

	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	assert.Equal(t, nil, err)
	defer l.Close()
	assert.Equal(t, nil, s.Tell(Status("all\nwell")))
	buf := make([]byte, 100)
	n, err := l.Read(buf)
	assert.Equal(t, nil, err)
	assert.Equal(t, "STATUS=all well", string(buf[:n]))
}

// A manager that reads no messages does not keep a program from ending.
func TestDeafManager(t *testing.T) {
	var s Socket
	path := filepath.Join(t.TempDir(), "notify")
	t.Setenv("NOTIFY_SOCKET", path)
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	assert.Equal(t, nil, err)
	defer l.Close()
	for range 100_000 {
		if err = s.Tell(Alive); err != nil {
			break
		}
	}
	assert.T(t, errors.Is(err, os.ErrDeadlineExceeded), err)
}

func TestWatchdog(t *testing.T) {
	for _, c := range []struct {
		usec, pid string
		want      time.Duration
	}{
		{"", "", 0}, {"30000000", "", 30 * time.Second}, {"30000000", strconv.Itoa(os.Getpid()), 30 * time.Second},
		{"30000000", "1", 0}, {"-5", "", 0}, {"x", "", 0},
	} {
		t.Setenv("WATCHDOG_USEC", c.usec)
		t.Setenv("WATCHDOG_PID", c.pid)
		assert.Equal(t, c.want, Watchdog(), c)
	}
}
