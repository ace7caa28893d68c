package web

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestSamples(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sampler
		var c tally.Counters
		ctx, end := context.WithCancel(t.Context())
		c.Events.Add(1000) // before it began
		go s.run(ctx, &c)
		pass := func(d time.Duration) {
			time.Sleep(d)
			synctest.Wait()
		}
		pass(sampleEvery / 2)
		assert.Equal(t, 0, len(s.copySamples()))
		c.Events.Add(3)
		c.Requests[proto.Request_GET].Add(4)
		c.Requests[proto.Request_WALK].Add(1)
		c.Requests[proto.Request_SET].Add(7)
		c.Writes.Add(100*time.Microsecond, 8)
		c.Reads.Add(time.Hour, 1)
		pass(sampleEvery)
		pass(sampleEvery)
		const slowest = 10_485_760
		busy := sample{Writes: 8, Reads: 5, Events: 3, WriteP50: 120, WriteP99: 159, ReadP50: slowest, ReadP99: slowest}
		assert.Equal(t, []sample{busy, {}}, s.copySamples())

		// The samples of five minutes are kept, oldest first.
		c.Events.Add(5)
		pass((maxSamples - 1) * sampleEvery)
		all := s.copySamples()
		assert.Equal(t, maxSamples, len(all))
		assert.Equal(t, []sample{{}, {Events: 5}, {}}, all[:3])
		end()
	})
}

func TestStats(t *testing.T) {
	w := newWriter(t, store.Config{})
	s, err := New(configOf(w.Store)) // it does not run, so it takes no samples itself
	assert.Equal(t, nil, err)
	s.stats.addSample(sample{Writes: 1, Reads: 2, Events: 3, WriteP50: 4, WriteP99: 5, ReadP50: 6, ReadP99: 7})
	var got struct {
		EveryMS int64            `json:"every_ms"`
		Samples []map[string]int `json:"samples"`
	}

	assert.Equal(t, nil, json.Unmarshal([]byte(callDirectly(t, s, "GET", "/v1/stats", "").body), &got))
	assert.Equal(t, int64(1000), got.EveryMS)
	assert.Equal(t,
		map[string]int{
			"writes":       1,
			"reads":        2,
			"events":       3,
			"write_p50_us": 4,
			"write_p99_us": 5,
			"read_p50_us":  6,
			"read_p99_us":  7,
		}, got.Samples[0])
}
