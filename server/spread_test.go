package server

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestSpreadGrowsWithClients(t *testing.T) {
	for clients, want := range map[int]time.Duration{
		0: 0, 99: 0, 100: 50 * time.Millisecond, 2000: time.Second, 8000: maxSpread, DefaultMaxClients: maxSpread,
	} {
		assert.Equal(t, want, spreadFor(clients), clients)
	}
}
