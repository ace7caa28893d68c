package proto

import (
	"net"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestRoundTrip(t *testing.T) {
	begun := time.Now()
	a, b := tcpPair(t)
	defer b.Close()
	c := NewConn(a, ConnConfig{})
	took := c.RoundTrip()
	assert.T(t, took > 0 && took <= time.Since(begun), took) // the kernel has measured the handshake
	c.Close()
	assert.Equal(t, time.Duration(0), c.RoundTrip())

	p, _ := net.Pipe()
	assert.Equal(t, time.Duration(0), NewConn(p, ConnConfig{}).RoundTrip())
}
