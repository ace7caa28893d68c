package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestIdleSyncRule(t *testing.T) {
	var rule idleSyncRule
	for i, step := range []struct {
		change  string // a path and a value
		mayHold bool
	}{
		{"/a x", false},
		{"/ctl/node/N/applied 1", true},
		{"/ctl/recovery/saved/J 1", false}, // the first report of the write
		{"/ctl/recovery/saved/J 2", true},
		{"/ctl/recovery/saved/K 0", false}, // this journal is late
		{"/ctl/recovery/saved/K 4", false},
		{"/ctl/recovery/saved/K 6", true},
		{ctl.Backups + "/b 6", true},
		{ctl.Backups + "/b" + ctl.LossSuffix + " {}", false},
		{"/ctl/recovery/saved/J 9", false},
		{"/ctl/node/N/addr x", false},
		{"/applied x", false},
	} {
		path, value, _ := strings.Cut(step.change, " ")
		got := rule.mayHold([]store.Event{{Seqn: int64(i + 1), Path: path, Value: []byte(value)}})
		assert.Equal(t, step.mayHold, got, step.change)
	}
	assert.Equal(t, false, rule.mayHold([]store.Event{{Seqn: 20, Path: "/ctl/node/N/applied", Del: true}}))
}

func TestIdleSyncsCoincide(t *testing.T) {
	const ms = time.Millisecond
	whole := time.Unix(1_800_000_000, 0)
	for after, want := range map[time.Duration]time.Duration{
		0: 250 * ms, 249 * ms: ms, 250 * ms: 5000 * ms, time.Second: 4250 * ms,
	} {
		assert.Equal(t, want, untilIdleSync(whole.Add(after)), after)
	}
}

// The tool gets the pulses before the next write, and does not hear of them until then.
func TestJournalFeedHoldsPulsesBack(t *testing.T) {
	feed := new(JournalFeed)
	h := start(t, func(cfg *Config) {
		cfg.Journal, cfg.Feed = "J1", feed
		nodeOf(cfg).Clock = func() time.Time { return time.Unix(1_800_000_000, int64(idleSyncOffset)) }
	})
	tool, rev := dialTool(t, h), 0
	write := func(path string) (line string) {
		h.node.write(t, set(t, path, "x"))
		feed.Send(false)
		rev++
		return fmt.Sprintf(`flags 5 rev %d path %s value "x"`, rev, path)
	}
	hold := func() (line string) {
		line = write("/ctl/node/N/applied")
		poll.Until(t, "the pulse is held back", func() bool { return feed.to.Load().heldFrom.Load() == int64(rev) })
		return line
	}
	tool.expect(write("/a"))

	pulse := hold()
	tool.send(a(proto.Request_REV))
	tool.expect("flags 3 rev 1")
	tool.expect(pulse, write("/a"))

	pulse = hold()
	feed.Rouse(time.Hour)
	tool.expect(pulse)
	tool.expect(write("/ctl/node/N/applied"))
}

// Pulses are not held back for as long as the latest call of Rouse says.
func TestRousedFeedDelaysNoPulse(t *testing.T) {
	feed := new(JournalFeed)
	dialTool(t, start(t, func(cfg *Config) { cfg.Journal, cfg.Feed = "J1", feed }))
	poll.Until(t, "the journal watches", func() bool { return feed.to.Load() != nil })
	w := feed.to.Load()
	w.mu.Lock()
	defer w.mu.Unlock()

	pulse := []store.Event{{Seqn: 1, Path: "/ctl/node/N/applied"}}
	assert.T(t, w.delayOf(pulse) > 0, "an idle feed sends a pulse at once")
	feed.Rouse(time.Hour)
	assert.T(t, w.delayOf(pulse) == 0, "a roused feed holds a pulse back")
	feed.Rouse(0)
	assert.T(t, w.delayOf(pulse) > 0, "a feed stays roused for too long")
}
