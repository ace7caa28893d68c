package api

import (
	"net/netip"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

type idleStream int

func (idleStream) SendAway() {}

func TestSpreadAllowsForSecondConnectionOfStreams(t *testing.T) {
	l := NewLimits(LimitsConfig{Clients: 1000, HostClients: 1000})
	for i := range 200 {
		assert.Equal(t, nil, l.AdmitClient(nil, netip.Addr{}, Ordinary))
		l.HandOver.Add(idleStream(i))
	}
	assert.Equal(t, 4*spreadPerHundred, l.Spread(false))
}

func TestSpreadGrowsWithClients(t *testing.T) {
	for clients, want := range map[int]time.Duration{
		0: 0, 99: 0, 100: time.Second / 10, 2000: 2 * time.Second, 8000: maxSpread, DefaultMaxClients: maxSpread,
	} {
		assert.Equal(t, want, spreadFor(clients, false), clients)
		assert.Equal(t, min(3*want, 6*time.Second), spreadFor(clients, true), clients)
	}
}
