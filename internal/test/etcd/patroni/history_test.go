package patroni

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestCheckOnePrimary(t *testing.T) {
	at := func(server, timeline string, sent, acked int64) write {
		return write{server: server, timeline: timeline, sent: time.UnixMilli(sent), acked: time.UnixMilli(acked)}
	}
	for _, c := range []struct {
		name   string
		writes []write
		good   bool
	}{
		{"none", nil, true},
		{"one primary", []write{at("a", "1", 1, 2), at("a", "1", 2, 3)}, true},
		{"failover and back", []write{at("a", "1", 1, 2), at("b", "2", 5, 6), at("a", "3", 8, 9)}, true},
		{"an answer that arrives late", []write{at("a", "1", 1, 7), at("b", "2", 5, 6)}, true},
		{"the first primary continues", []write{at("a", "1", 1, 2), at("b", "2", 5, 6), at("a", "1", 7, 8)}, false},
		{"two promotions at once", []write{at("a", "2", 1, 2), at("b", "2", 1, 2)}, false},
	} {
		assert.Equal(t, c.good, checkOnePrimary(c.writes) == nil, c.name)
	}
}
