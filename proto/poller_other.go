//go:build !linux

package proto

import (
	"time"

	"github.com/ha/doozer/internal/sys/socket"
)

// Poller replaces the poller of poller_linux.go on other systems. Each reader has a goroutine
// there.
type Poller struct{}

// entry is a placeholder.
type entry struct {
	poller *Poller
	sock   *socket.FD
}

// NewPoller returns ErrNotPolled.
func NewPoller(func() bool) (*Poller, error) { return nil, ErrNotPolled }

// Add returns ErrNotPolled.
func (*Poller) Add(*Conn, Handler) error { return ErrNotPolled }

// Ring returns ErrNotPolled.
func (*Poller) Ring(func()) error { return ErrNotPolled }

// Alarm does nothing.
func (*Poller) Alarm(time.Duration) {}

// Run returns at once.
func (*Poller) Run() {}

// Close does nothing.
func (*Poller) Close() {}

func (*Poller) kick(*entry) {}

func (*Poller) reportWritable(*entry, bool) {}
