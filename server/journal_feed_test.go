package server

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
)

// startFed returns a server that sends changes to the tool by a feed, and a function that writes a
// file. The node is busy for some writes.
func startFed(t *testing.T) (h *testServer, write func(path, value string)) {
	feed, writes := new(JournalFeed), 0
	h = start(t, func(cfg *Config) { cfg.Journal, cfg.Feed = "J1", feed })
	return h, func(path, value string) {
		h.node.write(t, set(t, path, value))
		writes++
		feed.Send(writes%3 == 0)
	}
}

// dialTool connects as the tool that writes the journal, and watches all files.
func dialTool(t *testing.T, h *testServer) *client {
	tool := dial(t, h)
	tool.send(a(self).journal("J1"), a(watch).path("/**").rev(1))
	tool.expect(`flags 3 path J1 value "0123456789abcdef"`)
	return tool
}

// The tool receives each change once and in order, whether or not it reads them in time, and
// whichever goroutine sends them.
func TestJournalFeed(t *testing.T) {
	h, write := startFed(t)
	tool := dialTool(t, h)
	const writes = 200
	for _, size := range []int{1, 100_000} { // the connection takes only some of the large ones
		before := h.node.store.View().Applied()
		for i := range writes {
			write("/a", string(bytes.Repeat([]byte{byte('a' + i%26)}, size)))
		}
		for i := range writes {
			r := tool.recv()
			assert.Equal(t, before+int64(i)+1, r.GetRev())
			assert.T(t, len(r.Value) == size && r.Value[0] == byte('a'+i%26), len(r.Value))
		}
	}
}

// Reports of journals arrive later, but without another change.
func TestJournalFeedSendsReports(t *testing.T) {
	h, write := startFed(t)
	tool := dialTool(t, h)
	for i := range 5 {
		write(ctl.Saved+"/J1", fmt.Sprint(i))
		tool.expect(fmt.Sprintf(`flags 5 rev %d path /ctl/recovery/saved/J1 value "%d"`, i+1, i))
	}
	write(ctl.Saved+"/J1", "x")
	write("/a", "x")
	tool.expect(`flags 5 rev 6 path /ctl/recovery/saved/J1 value "x"`, `flags 5 rev 7 path /a value "x"`)
}

// After the tool has connected again, the older connection may still exist.
func TestJournalFeedOfTwoConnections(t *testing.T) {
	h, write := startFed(t)
	older := dialTool(t, h)
	write("/a", "1")
	older.expect(`flags 5 rev 1 path /a value "1"`)
	newer := dialTool(t, h)
	newer.expect(`flags 5 rev 1 path /a value "1"`)
	for rev := 2; rev < 10; rev++ {
		write("/a", "2")
		for _, c := range []*client{newer, older} {
			c.expect(fmt.Sprintf(`flags 5 rev %d path /a value "2"`, rev))
		}
	}

	newer.conn.Close()
	poll.Until(t, "the server notices it", func() bool { return h.srv.limits.Usage().Clients == 1 })
	write("/a", "3")
	older.expect(`flags 5 rev 10 path /a value "3"`)
}

// The tool gets no renewals, so it must not hear of their revisions: it would seem to be behind.
func TestRevOfJournalLeavesRenewalsOut(t *testing.T) {
	h, write := startFed(t)
	write(ctl.Format, "3")
	write(ctl.Sessions+"/s", "created")
	write(ctl.Sessions+"/s", "renewed")

	tool, other := dial(t, h), dial(t, h)
	tool.send(a(self).journal("J1"), a(proto.Request_REV))
	tool.expect(`flags 3 path J1 value "0123456789abcdef"`, "flags 3 rev 2")
	other.send(a(proto.Request_REV))
	other.expect("flags 3 rev 3")
}
