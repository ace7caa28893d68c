// Package notify reports a program's state to the service manager that started it: systemd, for a
// unit of type notify (sd_notify(3)). The usual library for that waits without limit if the manager
// does not read, and then a node could not end.
package notify

import (
	"errors"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
)

// These are the messages to the manager, besides those that the functions below return.
const (
	Ready    = "READY=1"
	Stopping = "STOPPING=1"
	Alive    = "WATCHDOG=1"
)

// Status returns a message with a sentence for people. The sentence can contain text from others,
// so line feeds are removed: they would begin another message.
func Status(line string) string {
	return "STATUS=" + cli.PrintableText(strings.ReplaceAll(line, "\n", " "))
}

// ExtendTimeout returns a message that gives the program at least the time d, from now on, to start
// or to stop.
func ExtendTimeout(d time.Duration) string {
	return "EXTEND_TIMEOUT_USEC=" + strconv.FormatInt(d.Microseconds(), 10)
}

// sendTimeout limits the time to deliver a message.
const sendTimeout = time.Second

// Socket is a program's connection to its manager. It stays open, so that a program without a free
// file descriptor can still send Alive. The zero value is ready to use, and safe for concurrent use.
type Socket struct {
	mu   sync.Mutex
	conn net.Conn // nil before the first message
}

// Tell sends a message to the service manager, such as systemd. Without one it does nothing.
func (s *Socket) Tell(state string) error {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != nil {
		if err := s.send(state); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		s.conn.Close() // the manager may have a new socket
	}
	var err error
	if s.conn, err = net.DialTimeout("unixgram", path, sendTimeout); err != nil {
		return err
	}
	return s.send(state)
}

// send writes a message to the open connection.
func (s *Socket) send(state string) error {
	if err := s.conn.SetWriteDeadline(time.Now().Add(sendTimeout)); err != nil {
		return err
	}
	_, err := s.conn.Write([]byte(state))
	return err
}

// Watchdog returns how long the service manager waits for the next Alive message before it ends the
// program. It returns 0 if the manager does not check that.
func Watchdog() time.Duration {
	if pid := os.Getenv("WATCHDOG_PID"); pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return 0 // the variables are for another process, and this one inherited them
	}
	microseconds, _ := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64) // 0 if it is not set
	return time.Duration(max(0, microseconds)) * time.Microsecond
}
