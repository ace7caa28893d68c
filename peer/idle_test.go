package peer

import (
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// pulseStep is how many sequence numbers a pulse uses up at most, with its skips. More are used
// when a healthy member looks slow or dead, and they are filled ahead of use.
const pulseStep = 6

// Three nodes without load log nothing, and their pulse is all that they agree on.
func TestIdleClusterOnlyPulses(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const pulse, span = 500 * time.Millisecond, 10 * time.Second
		nodes := cluster(t, 3, func(attach ...string) Config {
			cfg := testConfig(attach...)
			cfg.Pulse = pulse
			return cfg
		})
		logLines := func() (lines []int) {
			for _, r := range nodes {
				lines = append(lines, r.logs.count("\n"))
			}
			return lines
		}

		time.Sleep(2 * time.Second) // for the last changes of the start
		all, err := store.CompileGlob("/**")
		assert.Equal(t, nil, err)
		before, rev := logLines(), nodes[1].Store.View().Rev()
		w, err := nodes[1].Store.Watch(all, rev+1)
		assert.Equal(t, nil, err)
		defer w.Close()
		time.Sleep(span)
		assert.Equal(t, before, logLines())

		changes, err := w.Next(nil, 1000)
		assert.Equal(t, nil, err)
		for _, e := range changes {
			assert.Tf(t, strings.HasSuffix(e.Path, "/"+ctl.Applied), "%s changed, want only pulses", e.Path)
			assert.Tf(t, e.Rev-rev <= pulseStep, "a pulse used up %d revisions, want at most %d", e.Rev-rev, pulseStep)
			rev = e.Rev
		}
		want := len(nodes) * int(span/pulse)
		assert.Tf(t, max(len(changes)-want, want-len(changes)) <= len(nodes),
			"%d pulses, want about %d", len(changes), want)
	})
}

// Heartbeats rest only while nothing can expire. A resting node would notice a loss of quorum late,
// and count that time against leases and TTLs.
func TestNoRestWhileFilesCanExpire(t *testing.T) {
	for name, txn := range map[string]*client.Txn{
		"a session": new(client.Txn).Set(ctl.Sessions+"/0123456789abcdef", client.Missing, nil),
		"a TTL": new(client.Txn).Set("/a", client.Missing, nil).
			Set(ctl.Links+"/a", client.Missing, ctl.FormatLifetime(time.Hour)),
	} {
		virtual.Run(t, func(t *testing.T) {
			first := cluster(t, 3, func(attach ...string) Config {
				cfg := testConfig(attach...)
				cfg.Pulse, cfg.Fill = time.Second, consensus.DefaultFill
				return cfg
			})[0]
			idleBytesAfter := func(txn *client.Txn) int64 {
				c := first.dial(t)
				_, err := c.Commit(t.Context(), txn)
				assert.Equal(t, nil, err)
				c.Close()
				time.Sleep(5 * restAfter)
				before := first.node.counts.Nodes.Sent.Load()
				time.Sleep(5 * time.Second)
				return first.node.counts.Nodes.Sent.Load() - before
			}

			resting := idleBytesAfter(new(client.Txn).Set(ctl.Lease, client.Clobber, []byte("1m")))
			awake := idleBytesAfter(txn)
			t.Logf("a node sends %d bytes at rest, and %d with %s", resting, awake, name)
			assert.T(t, awake > resting*3/2, "heartbeats rest in spite of ", name)
		})
	}
}
