package socket

import (
	"net"
	"syscall"
	"time"
)

// State is what the system knows about the input of a connection: see the methods of Conn. The
// connections of a simulated network implement it themselves.
type State interface {
	Silent() bool
	SinceInput() time.Duration
}

// StateOf returns the State of nc. If the system does not tell, its methods return zero values.
func StateOf(nc net.Conn) State {
	if state, ok := nc.(State); ok {
		return state
	}
	c := new(Conn)
	if sc, ok := nc.(syscall.Conn); ok {
		c.Init(sc)
	}
	return c
}
