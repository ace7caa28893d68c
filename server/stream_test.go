package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestWait(t *testing.T) {
	h := startFilled(t) // at 7
	check(t, h, []row{
		one("past", a(wait).path("/d/*").rev(3), `flags 4 rev 3 path /d/y value ""`),
		one("exactly", a(wait).path("/a").rev(5), `flags 4 rev 5 path /a value "three"`),
		one("rev 0 counts as 1", a(wait).path("/a").rev(0), `flags 4 rev 1 path /a value "one"`),
		one("rev below counts as 1", a(wait).path("/**").rev(-9), `flags 4 rev 1 path /a value "one"`),
		one("no path", a(wait).rev(1), "flags 3 MISSING_ARG (path)"),
		one("no rev", a(wait).path("/a"), "flags 3 MISSING_ARG (rev)"),
		one("bad glob", a(wait).path("/a(").rev(1), "flags 3 BAD_PATH"),
	})

	c := dial(t, h)
	c.send(a(wait).tag(1).path("/a").rev(6), a(wait).tag(2).path("/w").rev(9))
	c.expectQuiet()               // its NOP is 8
	h.node.write(t, del(t, "/a")) // 9
	c.expect("tag 1 flags 8 rev 9 path /a")
	h.node.write(t, set(t, "/w", "v"))
	c.expect(`tag 2 flags 4 rev 10 path /w value "v"`)
}

func TestWatch(t *testing.T) {
	h := startFilled(t) // at 7
	c := dial(t, h)
	c.send(a(watch).tag(1).path("/d/**").rev(2))
	c.expect(`tag 1 flags 5 rev 2 path /d/x value "xx"`,
		`tag 1 flags 5 rev 3 path /d/y value ""`, `tag 1 flags 5 rev 6 path /d/sub/deep value "!"`)
	h.node.write(t, del(t, "/d/x"), set(t, "/other", "v"), set(t, "/d/z", "v"))
	c.expect("tag 1 flags 9 rev 8 path /d/x", `tag 1 flags 5 rev 10 path /d/z value "v"`)
}

func TestWatchFromNowSeesWhatFollowsIt(t *testing.T) {
	for _, from := range []*ask{a(watch).path("/n"), a(watch).path("/n").rev(0)} {
		c := dial(t, startFilled(t))
		c.send(from.tag(1), a(write).path("/n").rev(-1).value("v"))
		got := map[string]bool{show(c.recv()): true, show(c.recv()): true}
		if !got[`tag 1 flags 5 rev 8 path /n value "v"`] || !got["flags 3 rev 8"] {
			t.Error(got)
		}
	}
}

// A watch of the nodes' addresses gets the writes of a stopping node as they are, and no other change.
//
// Promise: only-real-changes
func TestWatchOfAddressesShowsRealChanges(t *testing.T) {
	h := startFilled(t) // at 7
	self, other := "/ctl/node/"+h.node.ID(), "/ctl/node/B"
	h.node.write(t, set(t, self+"/addr", "a:1"), set(t, self+"/leaving", "true"), set(t, other+"/leaving", "true"),
		set(t, other+"/addr", "b:1"), set(t, self+"/addr", "a:1"))

	plain := func() *ask { return a(watch).path("/ctl/node/*/addr") }
	mirror, past := plain(), plain()
	mirror.m.SameRights, past.m.Until = new(true), new(int64(12))
	for _, q := range []*ask{plain(), mirror, past, a(watch).path("/ctl/**/addr")} {
		c := dial(t, h)
		c.send(q.rev(8))
		c.expect(`flags 5 rev 8 path `+self+`/addr value "a:1"`, `flags 5 rev 11 path `+other+`/addr value "b:1"`)
		c.expect(`flags 5 rev 12 path ` + self + `/addr value "a:1"`)
	}
}

func TestWatchInTheFuture(t *testing.T) {
	h := startFilled(t) // at 7
	c := dial(t, h)
	c.send(a(watch).path("/f").rev(9))
	c.send(a(write).tag(1).path("/f").rev(-1))
	c.expect("tag 1 flags 3 rev 8")
	h.node.write(t, set(t, "/f", "nine"))
	c.expect(`flags 5 rev 9 path /f value "nine"`)
}

func TestWatchErrors(t *testing.T) {
	check(t, startFilled(t), []row{
		one("bad glob", a(watch).path("/{}"), "flags 3 BAD_PATH"),
		one("no glob", a(watch), "flags 3 BAD_PATH"),
		one("below 1", a(watch).path("/**").rev(-1), "flags 3 TOO_LATE"),
	})
}

// TestFailedWritesAreSeen: a watch sees a failed write as a change of /ctl/err.
func TestFailedWritesAreSeen(t *testing.T) {
	c := dial(t, startFilled(t))
	c.send(a(watch).tag(1).path("/ctl/err"), a(write).tag(2).path("/d").rev(-1))
	for range 2 {
		switch r := c.recv(); r.GetTag() {
		case 1:
			if r.GetRev() != 8 || r.GetFlags() != 5 || len(r.Value) == 0 {
				t.Error(show(r))
			}
		case 2:
			if got := show(r); got != "tag 2 flags 3 ISDIR" {
				t.Error(got)
			}
		}
	}
}

func TestHistoryEnds(t *testing.T) {
	h := &testServer{node: newTestNode(t, store.Config{History: 10}), log: new(logLines)}
	h.listen(t, nil)
	for range 10_000 {
		h.node.write(t, set(t, "/a", "v"))
	}
	check(t, h, []row{
		one("GET", a(get).path("/a").rev(1), "flags 3 TOO_LATE"),
		one("GETDIR 2012", a(getdir).path("/").rev(1).offset(0), "flags 3 TOO_LATE"),
		one("WALK 2011", a(walk).path("/**").rev(1), "flags 3 TOO_LATE"),
		one("WAIT", a(wait).path("/a").rev(1), "flags 3 TOO_LATE"),
		one("WAIT rev 0", a(wait).path("/a").rev(0), "flags 3 TOO_LATE"),
		one("WATCH", a(watch).path("/a").rev(1), "flags 3 TOO_LATE"),
	})
}

func TestReadsOfTheFutureWait(t *testing.T) {
	h := startFilled(t) // at 7
	c := dial(t, h)
	c.send(a(get).tag(1).path("/a").rev(8), a(getdir).tag(2).path("/").rev(9).limit(1),
		a(stat).tag(3).path("/n").rev(8).local())
	c.send(a(get).tag(4).path("/a"))
	c.expect(`tag 4 flags 3 rev 5 value "three"`)
	h.node.write(t, set(t, "/n", "four"))
	got := map[string]bool{show(c.recv()): true, show(c.recv()): true}
	if !got[`tag 1 flags 3 rev 5 value "three"`] || !got["tag 3 flags 3 rev 8 len 4"] {
		t.Error(got)
	}
	h.node.write(t, del(t, "/a"))
	c.expect("tag 2 flags 1 path d", "tag 2 flags 2")
}

// TestSlowWatcherFallsBehindTheHistory: a watch takes no memory while its client does not read.
// When the client reads again, it gets an error if it has missed changes.
func TestSlowWatcherFallsBehindTheHistory(t *testing.T) {
	h := &testServer{node: newTestNode(t, store.Config{History: 10}), log: new(logLines)}
	h.listen(t, nil)
	c := dial(t, h)
	c.send(a(watch).tag(1).path("/a"))
	c.expectQuiet()
	h.node.write(t, set(t, "/a", "first"))
	c.expect(`tag 1 flags 5 rev 2 path /a value "first"`)
	value := strings.Repeat("x", 50_000)

	for range 2000 { // 100 MB, far more than the network and the output buffer
		h.node.write(t, set(t, "/a", value))
	}
	last, changes := c.recv(), 0
	for ; last.ErrCode == nil; last = c.recv() {
		changes++
	}

	if show(last) != "tag 1 flags 3 TOO_LATE" || changes > 1500 {
		t.Errorf("after %d changes: %s", changes, show(last))
	}
	c.expectQuiet()
}

// TestMoreWatchersThanOne: each watch gets each change once.
func TestMoreWatchersThanOne(t *testing.T) {
	const watchers, changes = 100, 50
	h := start(t, nil)
	c := dial(t, h)
	for tag := range int32(watchers) {
		c.send(a(watch).tag(tag).path("/**"))
	}

	c.expectQuiet() // 1 is a NOP
	for i := range changes {
		h.node.write(t, set(t, fmt.Sprintf("/%d", i), ""))
	}

	var next [watchers]int64
	for range watchers * changes {
		r := c.recv()
		if next[r.GetTag()]++; r.GetRev() != next[r.GetTag()]+1 {
			t.Fatalf("%s after %d changes", show(r), next[r.GetTag()]-1)
		}
	}
}

// PROGRESS lists the watches that still have changes to send. Its revision is valid for the others.
func TestProgress(t *testing.T) {
	h := startFilled(t) // at 7
	c := dial(t, h)
	c.send(a(proto.Request_PROGRESS).tag(1))
	c.expect("tag 1 flags 3 rev 7")
	c.send(a(watch).tag(300).path("/d/**"), a(watch).tag(2).path("/far").rev(100), a(wait).tag(3).path("/w").rev(1))
	c.send(a(proto.Request_PROGRESS).tag(1))
	for {
		got := show(c.recv())
		if got == "tag 1 flags 3 rev 7" {
			break
		}
		if got != `tag 1 flags 3 rev 7 value "\x03"` { // the WAIT searches the history
			t.Fatal(got)
		}
		c.send(a(proto.Request_PROGRESS).tag(1))
	}
	h.node.write(t, set(t, "/elsewhere", ""))
	c.send(a(proto.Request_PROGRESS).tag(1))
	c.expect("tag 1 flags 3 rev 8")

	h.node.write(t, set(t, "/d/new", ""))
	told := false
	for {
		c.send(a(proto.Request_PROGRESS).tag(1))
		got := show(c.recv())
		if got == `tag 300 flags 5 rev 9 path /d/new value ""` {
			told = true
			got = show(c.recv())
		}
		if got == "tag 1 flags 3 rev 9" {
			break
		}
		if got != `tag 1 flags 3 rev 9 value "\xac\x02"` {
			t.Fatal(got)
		}
	}
	if !told {
		t.Error("it is done with 9, and did not tell of it")
	}
}

// TestRevisionsOfErrors: the response says what the oldest revision is, or by which state a write
// was refused.
func TestRevisionsOfErrors(t *testing.T) {
	h := startFilled(t) // at 7
	c := dial(t, h)
	for _, tt := range []struct {
		ask  *ask
		want int64
	}{
		{a(get).path("/a").rev(-1), 1},
		{a(watch).path("/a").rev(-1), 2},
		{a(write).path("/a").rev(0), 8},
		{a(txn).step(proto.Step_CHECK, "/a", 1, ""), 9},
		{a(write).path("a").rev(0), 0}, // nothing was proposed
	} {
		c.send(tt.ask)
		r := c.recv()
		if r.ErrCode == nil || r.GetAt() != tt.want {
			t.Errorf("%s: %s at %d, want %d", proto.Text(&tt.ask.m), show(r), r.GetAt(), tt.want)
		}
	}
}
