package server

import (
	"fmt"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func (q *ask) durable() *ask { yes := true; q.m.Durable = &yes; return q }

const testJournal = ctl.Saved + "/J1"

// startWithJournal returns a server whose node has one journal, J1. The test plays that journal,
// with save. The store is at revision 2.
func startWithJournal(t *testing.T, change func(*Config)) *testServer {
	h := &testServer{node: newTestNode(t, store.Config{}), log: new(logLines)}
	h.node.Disks = durable.New(h.node.store, func(v store.View) durable.Rule {
		saved, _ := v.Get(testJournal)
		rev, _ := strconv.ParseInt(string(saved), 10, 64)
		return func(map[string]int64) int64 { return rev }
	})

	h.node.Disks.ReadLimit, h.node.Disks.WriteLimit = patience, patience // a test can take that long to report
	h.listen(t, func(cfg *Config) {
		nodeOf(cfg).Disks, cfg.Journal = h.node.Disks, "J1"
		if change != nil {
			change(cfg)
		}
	})
	h.node.write(t, set(t, ctl.Journals, "J1"), set(t, "/a", "old"))
	return h
}

// save reports that the journal has everything up to a revision. The report is one more revision.
func (h *testServer) save(t *testing.T, rev int64) {
	h.node.write(t, set(t, testJournal, strconv.FormatInt(rev, 10)))
}

// Without journals a durable write is refused, and nothing is proposed.
//
// Promise: durability-needs-journals
func TestDurableNeedsJournals(t *testing.T) {
	const refused = "flags 3 OTHER (recovery is off: no write can be durable, because the nodes have no journals: start doozerd with -data-dir)"
	for name, disks := range map[string]bool{"no tracker": false, "no sets": true} {
		t.Run(name, func(t *testing.T) {
			h := start(t, func(cfg *Config) {
				if disks {
					nodeOf(cfg).Disks = durable.New(cfg.Store, func(store.View) durable.Rule {
						return func(map[string]int64) int64 { return 0 }
					})
				}
			})
			c := dial(t, h)
			c.send(a(write).path("/a").rev(-1).durable(), a(remove).path("/a").rev(-1).durable(),
				a(txn).step(stepSet, "/a", -1, "x").durable(), a(eset).path("/a").rev(-1).session("s").durable())
			c.expect(refused, refused, refused, refused)
			c.send(a(write).path("/a").rev(-1))
			c.expect("flags 3 rev 1")
		})
	}
}

// The answer to a durable write waits for the journal. It does not delay other answers.
func TestDurableWrites(t *testing.T) {
	h := startWithJournal(t, nil)
	c := dial(t, h)
	c.send(a(write).tag(1).path("/a").rev(2).value("x").durable(), a(write).tag(2).path("/b").rev(0),
		a(txn).tag(3).step(stepSet, "/c", 0, "x").durable(), a(remove).tag(4).path("/b").rev(-1).durable(),
		a(write).tag(5).path("/a").rev(2).durable(), a(get).tag(6).path("/a"))
	c.expect("tag 2 flags 3 rev 4", "tag 5 flags 3 REV_MISMATCH", `tag 6 flags 3 rev 3 value "x"`)
	c.expectQuiet() // revision 8
	h.save(t, 2)
	c.expectQuiet()
	h.save(t, 3)
	c.expect("tag 1 flags 35 rev 3")
	c.expectQuiet()
	h.save(t, 9)
	c.expect("tag 3 flags 35 rev 5", "tag 4 flags 35")
	c.send(a(checkin).path("s").rev(0).durable())
	c.expect("flags 3 OTHER (a CHECKIN cannot be durable)")
}

// A write that changed nothing waits for the changes before it. So NOP can be used to wait for all
// earlier writes.
func TestDurableWithoutChange(t *testing.T) {
	h := startWithJournal(t, nil)
	c := dial(t, h)
	h.save(t, 1)
	c.send(a(remove).tag(1).path("/none").rev(-1).durable(), a(nop).tag(2).durable())
	c.expectQuiet()
	h.save(t, 2) // /a was written then
	c.expect("tag 1 flags 35", "tag 2 flags 35")
	c.send(a(remove).tag(3).path("/none").rev(-1).durable())
	c.expect("tag 3 flags 35")
	c.send(a(write).tag(4).path(ctl.Lease).rev(-1).value("9").durable())
	c.expectQuiet()
	h.save(t, 99)
	c.expect("tag 4 flags 35 rev 9")
}

// A write that does not become durable in time is answered with its revision in the error.
//
// Promise: not-durable-timeout
func TestNotDurableInTime(t *testing.T) {
	h := startWithJournal(t, func(cfg *Config) { nodeOf(cfg).Disks.WriteLimit = 50 * time.Millisecond })
	c := dial(t, h)
	for rev := int64(3); rev < 6; rev++ {
		c.send(a(write).path("/a").rev(-1).durable())
		c.expect(fmt.Sprintf("flags 3 rev %d OTHER (outcome unknown: not durable: "+
			"a quorum of the journals has not saved revision %[1]d yet)", rev))
	}
}

// Held answers end with the connection, or arrive after the client has sent everything.
func TestDurableWritesOfEndedConnections(t *testing.T) {
	h := startWithJournal(t, nil)
	gone, done := dial(t, h), dial(t, h)
	gone.send(a(write).path("/a").rev(-1).durable(), a(write).path("/b").rev(-1))
	gone.expect("flags 3 rev 4")
	gone.conn.(*net.TCPConn).SetLinger(0) // a reset: otherwise the client could still read
	gone.conn.Close()
	poll.Until(t, "the server notices it", func() bool { return h.srv.limits.Usage().Clients == 0 })
	done.send(a(write).path("/a").rev(-1).durable(), a(write).path("/b").rev(-1))
	done.expect("flags 3 rev 6")
	done.closeWrite()
	h.save(t, 5)
	done.expect("flags 35 rev 5")
	done.expectEnd()
}

// By default all writes wait for the journal, and so do reads of files that have changed. Other
// reads do not wait.
func TestDurableByDefault(t *testing.T) {
	h := startWithJournal(t, nil)
	c, tool := dial(t, h), dial(t, h)
	tool.send(a(self).journal("J1"), a(watch).tag(1).path("/**"))
	tool.expect(`flags 3 path J1 value "0123456789abcdef"`)
	c.send(a(write).path(ctl.Durable).rev(0).value("true\n"))
	tool.expect(`tag 1 flags 5 rev 3 path /ctl/recovery/durable value "true\n"`)
	c.send(a(get).tag(1).path("/a")) // revision 2 was answered before it was durable, so the read waits
	h.save(t, 3)
	answers := map[string]bool{show(c.recv()): true, show(c.recv()): true}
	if !answers["flags 35 rev 3"] || !answers[`tag 1 flags 3 rev 2 value "old"`] {
		t.Error(answers)
	}
	tool.recv()

	c.send(a(watch).tag(1).path("/a").rev(5), a(write).tag(2).path("/a").rev(2).value("new")) // revision 5
	tool.expect(`tag 1 flags 5 rev 5 path /a value "new"`)
	c.send(a(write).tag(3).path("/a").rev(2).value("late")) // revision 6
	tool.recv()
	c.send(a(get).tag(5).path("/a"), a(stat).tag(6).path("/a"), a(walk).tag(7).path("/*").offset(0),
		a(get).tag(8).path("/a").full())
	for _, r := range []row{
		one("GET of the node's copy", a(get).path("/a").local(), `flags 3 rev 2 value "old"`),
		one("GET of another file", a(get).path("/ab"), "flags 3 rev 0"),
		one("WALK of other files", a(walk).path("/b*").offset(0), "flags 3 RANGE"),
		one("REV", a(rev), "flags 3 rev 6"),
		one("a file below /ctl", a(get).path(testJournal), `flags 3 rev 4 value "3"`),
		one("a report", a(write).path(ctl.Backups+"/a").rev(-1).value("9"), "flags 3 rev 7"),
		one("a setting", a(get).path(ctl.Lease), "flags 3 rev 0"),
	} {
		c.send(r.ask)
		c.expect(r.want...)
	}
	tool.send(a(get).tag(9).path("/a"))
	for r := tool.recv(); r.GetTag() != 9; r = tool.recv() {
	}
	c.send(a(get).tag(4).path("/a").rev(5))
	h.save(t, 5)
	got := map[string]bool{}
	for range 8 {
		got[show(c.recv())] = true
	}
	for _, want := range []string{`tag 1 flags 5 rev 5 path /a value "new"`, "tag 2 flags 3 rev 5",
		"tag 3 flags 3 REV_MISMATCH", `tag 4 flags 3 rev 5 value "new"`, `tag 5 flags 3 rev 5 value "new"`,
		"tag 6 flags 3 rev 5 len 3",
		`tag 7 flags 4 rev 5 path /a value "new"`} {
		if !got[want] {
			t.Errorf("%s is missing in %v", want, got)
		}
	}
}

// A read fails if the last change of its file does not become durable in time.
func TestReadOfChangeThatIsNotDurable(t *testing.T) {
	h := startWithJournal(t, func(cfg *Config) { nodeOf(cfg).Disks.ReadLimit = 50 * time.Millisecond })
	c := dial(t, h)
	h.node.write(t, set(t, ctl.Durable, "true"))
	h.save(t, 3)
	h.node.write(t, set(t, "/a", "new"))
	for range 3 {
		c.send(a(get).path("/a"))
		c.expect("flags 3 OTHER (no quorum)")
	}

	// Lists are read at the latest revision. They also wait only for their own files, and not long.
	c.send(a(walk).path("/a*").rev(5).offset(0))
	c.expect("flags 3 OTHER (no quorum)")
	c.send(a(walk).path("/b*").rev(5).offset(0))
	c.expect("flags 3 RANGE")
	h.save(t, 5)
	c.send(a(get).path("/a"))
	c.expect(`flags 3 rev 5 value "new"`)
}

// When the setting is removed, nothing waits for the journal any more.
func TestDurableByDefaultEnds(t *testing.T) {
	h := startWithJournal(t, nil)
	c := dial(t, h)
	h.node.write(t, set(t, ctl.Durable, "true"))
	h.save(t, 3)
	c.send(a(write).tag(1).path("/a").rev(-1).value("x"), a(write).tag(2).path("/b").rev(-1).durable(),
		a(write).tag(3).path(ctl.Durable).rev(-1).value("false now"))
	c.expect("tag 1 flags 3 rev 5", "tag 3 flags 3 rev 7")
	c.send(a(get).path("/a"))
	c.expect(`flags 3 rev 5 value "x"`)
	h.save(t, 6)
	c.expect("tag 2 flags 35 rev 6")
}

// In the fast mode, the answer still waits for the journal if a write excludes other clients, or
// ends that.
func TestSessionsAreDurable(t *testing.T) {
	h := startWithJournal(t, nil)
	h.node.write(t, set(t, ctl.Sessions+"/old", ""), set(t, ctl.Links+"/mine", "old"), set(t, "/mine", "x"),
		set(t, ctl.Format, "1"))
	c := dial(t, h)
	at := int64(6)
	for _, r := range []struct {
		name  string
		ask   *ask
		waits bool
	}{
		{"a file", a(write).path("/b").rev(-1), false},
		{"its deletion", a(remove).path("/b").rev(-1), false},
		{"a new session", a(checkin).path("s").rev(0), true},
		{
			"a renewal by a transaction",
			a(txn).step(stepOf, ctl.Sessions+"/old", -1, "").step(stepSet, ctl.Sessions+"/old", -1, "5"),
			false,
		},
		{"a session's file", a(eset).path("/l/1").rev(0).session("s"), true},
		{"another value of it", a(eset).path("/l/1").rev(-1).session("s"), false},
		{"its deletion", a(remove).path("/l/1").rev(-1), true},
		{"a lock of 2011", a(write).path("/lock/x").rev(0).value("s"), true},
		{"its release", a(remove).path("/lock/x").rev(-1), true},
		{"a file that becomes persistent", a(txn).step(proto.Step_SET_PERSISTENT, "/mine", -1, "x"), true},
		{"the lease", a(write).path(ctl.Lease).rev(-1).value("9"), true},
		{"a slot", a(write).path(ctl.Slots + "/5").rev(-1), true},
		{"the end of a session", a(remove).path(ctl.Sessions + "/s").rev(-1), true},
	} {
		c.send(r.ask)
		at++
		if r.waits {
			c.expectQuiet()
			h.save(t, at)
			at += 2 // a NOP, and the report
		}
		if got := c.recv(); got.ErrCode != nil {
			t.Errorf("%s: %s", r.name, show(got))
		}
	}
}

// A page has the latest change of its directory, also of files that its glob does not match.
func TestPageShowsDurableChangeOfDirectory(t *testing.T) {
	h := startWithJournal(t, func(cfg *Config) { nodeOf(cfg).Disks.ReadLimit = time.Millisecond })
	h.node.write(t, set(t, ctl.Durable, "true"))
	h.save(t, 3)
	h.node.write(t, set(t, "/d/b", "")) // revision 5
	c := dial(t, h)
	count := a(walk).path("/d/a*").page("", "", "", proto.Page_COUNT)
	c.send(count)
	c.expect("flags 3 OTHER (no quorum)")
	h.save(t, 5)
	c.send(count)
	if r := c.recv(); r.GetChanged() != 5 {
		t.Error(show(r), r.GetChanged())
	}
}

// A WALK that asks for it says whether its files are on disk as it shows them. The next holder of a
// lock relies on that, so a deletion counts, and in the fast mode, too.
func TestWalkSaysWhatIsOnDisk(t *testing.T) {
	h := startWithJournal(t, nil)
	c := dial(t, h)
	h.node.write(t, set(t, "/queue/first", ""))
	h.node.write(t, set(t, "/queue/next", ""))
	expect := func(q *ask, flags int) {
		t.Helper()
		c.send(q.place(4))
		c.expect(fmt.Sprintf(`flags %d rev 4 path /queue/next value ""`, flags), "flags 2")
	}
	const plain, onDisk = 5, 37

	h.save(t, 4)
	c.send(a(remove).path("/queue/first").rev(-1)) // revision 6
	c.expect("flags 3")
	h.node.write(t, set(t, "/other", ""))
	expect(a(walk).path("/queue/*").durable(), plain)
	h.save(t, 6)
	expect(a(walk).path("/queue/*").durable(), onDisk)
	expect(a(walk).path("/queue/*").rev(7).durable(), onDisk)
	expect(a(walk).path("/queue/*"), plain)

	// In the durable mode the WALK waits. If that mode is ended at once, it is answered, too.
	h.node.write(t, set(t, ctl.Durable, ctl.DurableOn))
	h.node.write(t, set(t, "/queue/third", "")) // revision 10
	c.send(a(walk).path("/queue/*").durable().place(4))
	h.save(t, 10)
	c.expect(`flags 37 rev 4 path /queue/next value ""`, "flags 2")
	h.node.write(t, set(t, "/queue/fourth", ""))
	c.send(a(walk).path("/queue/*").durable().place(4))
	h.node.write(t, set(t, ctl.Durable, ctl.DurableOffNow))
	c.expect(`flags 5 rev 4 path /queue/next value ""`, "flags 2")
}

// Writes that wait for the disks no longer count for MaxWriting, so they must not keep their values.
func TestWritesThatWaitForDisksKeepNoValues(t *testing.T) {
	h := startWithJournal(t, nil)
	c := dial(t, h)
	c.send(a(write).tag(1).path("/a").rev(-1).value("x").durable(), a(write).tag(2).path("/b").rev(0))
	c.expect("tag 2 flags 3 rev 4")
	c.expectSlots(h, 1)
	for sc := range h.conns() {
		sc.mu.Lock()
		for _, r := range sc.requests.all {
			if r.mutation != nil {
				t.Errorf("request %d keeps its mutation", r.tag)
			}
		}
		sc.mu.Unlock()
	}
	h.save(t, 4)
	c.expect("tag 1 flags 35 rev 3")
}
