package server

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestSpreadGrowsWithClients(t *testing.T) {
	for clients, want := range map[int]time.Duration{
		0: 0, 99: 0, 100: time.Second / 10, 2000: 2 * time.Second, 8000: maxSpread, DefaultMaxClients: maxSpread,
	} {
		assert.Equal(t, want, spreadFor(clients, false), clients)
		assert.Equal(t, min(3*want, 6*time.Second), spreadFor(clients, true), clients)
	}
}
