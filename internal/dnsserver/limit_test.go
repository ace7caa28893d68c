package dnsserver

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

var now = time.Unix(1_700_000_000, 0)

func TestRateLimit(t *testing.T) {
	l := newRateLimit()
	allowed := func(now time.Time, clients ...string) (n int) {
		for i := range 3 * clientRate {
			if l.allow(netip.MustParseAddr(clients[i%len(clients)]), now) {
				n++
			}
		}
		return n
	}

	assert.Equal(t, clientRate, allowed(now, "10.0.0.1"))
	assert.Equal(t, 0, allowed(now, "10.0.0.1", "::ffff:10.0.0.1"))
	assert.Equal(t, clientRate, allowed(now, "2001:db8::1", "2001:db8::2:1")) // of one host
	assert.Equal(t, clientRate, allowed(now.Add(time.Second), "10.0.0.1"))
	assert.Equal(t, 3*clientRate, allowed(now, "127.0.0.1", "::1"))
}
