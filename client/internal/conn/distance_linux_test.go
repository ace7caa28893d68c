package conn

import (
	"net"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// A client that was too busy to notice its connection does not take that time for distance. But the
// kernel knows nothing about the way behind a proxy.
func TestDistanceIgnoresLoad(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer l.Close()
	nc, err := net.Dial("tcp", l.Addr().String())
	assert.Equal(t, nil, err)
	defer nc.Close()
	assert.T(t, distanceOf(nc, l.Addr().String(), time.Hour) < time.Hour)
	assert.Equal(t, time.Hour, distanceOf(nc, "behind-a-proxy:1", time.Hour))
}
