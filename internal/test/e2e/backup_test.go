package e2e

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/journal"
)

// report is the file in which the backups of tests report what is durable.
const report = "/ctl/backup/test"

// startBackup starts a doozer-backup that follows a cluster and writes to a directory.
func startBackup(t *testing.T, dir, addr string, args ...string) *process {
	t.Helper()
	args = append([]string{"run", "-d", dir, "-a", addr, "-report", report}, args...)
	return startProgram(t, "doozer-backup", nil, "the backup", args...)
}

// uri returns an address that names nodes.
func uri(nodes ...*node) string { return "doozer:?ca=" + strings.Join(addrs(nodes), "&ca=") }

// durable waits until the backup reports that a revision is on disk.
func durable(t *testing.T, c *client.Client, rev int64) {
	t.Helper()
	poll.UntilNil(t, fmt.Sprintf("revision %d is durable", rev), func() error {
		value, _, err := c.Get(timed(t), report)
		if err != nil {
			return err
		}
		if n, err := strconv.ParseInt(string(value), 10, 64); err != nil || n < rev {
			return fmt.Errorf("it is %s", value)
		}
		return nil
	})
}

// awaitBase waits until the backup has the present tree. A backup that begins with a snapshot lacks
// the revisions before that one, so tests that need a revision write it after this.
func awaitBase(t *testing.T, c *client.Client) {
	t.Helper()
	rev, err := c.Rev(timed(t))
	assert.Equal(t, nil, err)
	durable(t, c, rev)
}

// archive reads a journal.
func archive(t *testing.T, dir string) *journal.Archive {
	t.Helper()
	a, err := journal.Read(dir)
	assert.Equal(t, nil, err)
	return a
}

// sameAsNode compares the journal's tree at a revision with a node's.
func sameAsNode(t *testing.T, a *journal.Archive, n *node, rev int64) {
	t.Helper()
	tree, err := a.At(rev, nil)
	if err != nil {
		t.Fatal(err)
	}

	files := 0
	for f, err := range n.c.Walk(timed(t), "/**", client.At(rev)) {
		assert.Equal(t, nil, err)
		files++
		g := tree.Files[f.Path]
		assert.Equal(t, f.Rev, g.Rev, f.Path)
		assert.Equal(t, string(f.Value), string(g.Value), f.Path)
	}
	assert.Equal(t, files, len(tree.Files))
}

// sameAsWatch compares the journal's changes in a range of revisions with the events of a watch.
func sameAsWatch(t *testing.T, a *journal.Archive, from, to int64, events []client.Event) {
	t.Helper()
	for r, err := range a.Records(from, to) {
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range r.Changes {
			assert.T(t, len(events) > 0, "the watch did not bring", r.Rev, c.Path)
			ev := events[0]
			events = events[1:]
			if ev.Rev != r.Rev || ev.Path != c.Path || ev.Del != c.Del || string(ev.Value) != string(c.Value) {
				t.Fatalf("the watch brought %v, and the journal has %d: %v", ev, r.Rev, c)
			}
		}
	}
	assert.T(t, len(events) == 0 || events[0].Rev > to, "the journal lacks", events[:min(1, len(events))])
}

// sound checks that verify finds no errors.
func sound(t *testing.T, a *journal.Archive) {
	t.Helper()
	for f, err := range a.Verify(nil) {
		assert.Equal(t, nil, err)
		assert.T(t, f.Harmless, f.Err)
	}
}

// transact changes several files at one revision, again and again until the test ends: by
// transactions, and by sessions whose end deletes their files. It uses any node. rounds counts the
// first transactions, which change two files each.
func transact(t *testing.T, uri string) (rounds *atomic.Int64) {
	c, err := client.Config{Patient: true}.Dial(timed(t), uri)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	t.Cleanup(func() { stop(); running.Wait() })
	rounds = new(atomic.Int64)
	running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			value, session := []byte(strconv.Itoa(i)), fmt.Sprint("s", i)
			_, err := c.Commit(ctx,
				new(client.Txn).Set("/txn/a", client.Clobber, value).Set("/txn/b/c", client.Clobber,
					value).Del("/txn/d",
					client.Clobber))
			if err == nil {
				rounds.Add(1)
			}
			c.Commit(ctx, new(client.Txn).Set("/txn/d", client.Clobber, value).Del("/txn/b/c", client.Clobber))
			c.Checkin(ctx, session, client.Missing)
			c.SetEphemeral(ctx, "/txn/e", client.Clobber, value, session)
			c.Del(ctx, "/ctl/sess/"+session, client.Clobber)
		}
	})
	return rounds
}

// Under load, the backup is killed with SIGKILL at random moments, and so is the node that it is
// connected to. It continues after its last saved change. In the end it has every change exactly
// once, and nothing else.
func TestBackupUnderFire(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	nodes := startCluster(t, 3)
	dir := t.TempDir()
	b := startBackup(t, dir, uri(nodes...), "-segment", "50kB")
	durable(t, nodes[0].c, 1)
	base := archive(t, dir).Snapshots[0].Rev
	r := record(t, base+1, addrs(nodes)...)
	l := newLoad(t, time.Millisecond)

	for _, n := range nodes {
		l.through(n.addr, 3)
	}
	rounds := transact(t, uri(nodes...))
	rnd := modeltest.Rand(t)
	for i := range 12 {
		pause(time.Duration(rnd.IntN(400)) * time.Millisecond)
		if i == 6 {
			nodes[2].Kill()
			nodes = append(nodes[:2], startNode(t, "D", "-a", nodes[0].addr))
			r.also(nodes[2].addr)
			continue
		}
		b.Kill()
		b = startBackup(t, dir, uri(nodes...), "-segment", "50kB")
	}

	const enough = 50
	poll.UntilNil(t, "enough transactions", func() error {
		if n := rounds.Load(); n < enough {
			return fmt.Errorf("%d rounds", n)
		}
		return nil
	})

	verify(t, l, r, nodes...)
	mark := set(t, nodes[1].c, "/mark", client.Clobber, "")
	events := r.upTo(mark)
	durable(t, nodes[0].c, mark)
	a := archive(t, dir)
	sameAsWatch(t, a, base+1, mark, events)
	sameAsNode(t, a, nodes[0], mark)
	sound(t, a)
	joined := 0

	for _, ev := range events {
		if ev.More {
			joined++
		}
	}

	assert.T(t, joined >= enough, joined)
	t.Logf("%d changes in %d segments, %d of them with others", len(events), len(a.Segments), joined)
	b.Signal(syscall.SIGTERM)
	assert.Equal(t, 0, b.status(t, patience))
}

// Changes that the cluster has dropped while the backup was away are missing, and the backup
// reports that.
func TestBackupGap(t *testing.T) {
	t.Parallel()
	n := startNode(t, "A", "-hist", "100")
	dir := t.TempDir()
	b := startBackup(t, dir, n.addr)
	awaitBase(t, n.c)
	first := set(t, n.c, "/first", client.Missing, "1")
	durable(t, n.c, first)
	b.Kill()

	for i := range 400 {
		set(t, n.c, fmt.Sprintf("/many/%d", i), client.Missing, "x")
	}
	b = startBackup(t, dir, n.addr)
	b.logged(t, "changes are missing")
	awaitBase(t, n.c)
	last := set(t, n.c, "/last", client.Missing, "1")
	durable(t, n.c, last)
	a := archive(t, dir)
	sameAsNode(t, a, n, last)
	sound(t, a)
	var gaps []*journal.Gap

	for _, err := range a.Records(a.Snapshots[0].Rev+1, math.MaxInt64) {
		if g, ok := err.(*journal.Gap); ok {
			gaps = append(gaps, g)
		}
	}

	assert.Equal(t, 1, len(gaps))
	assert.T(t, gaps[0].Stated && gaps[0].After >= first && gaps[0].UpTo < last, gaps[0])
	_, err := a.At(gaps[0].After, nil)
	assert.Equal(t, nil, err)
	_, err = a.At(gaps[0].After+1, nil)
	assert.T(t, errors.Is(err, journal.ErrMissing), err)
}

// Two backups cannot share a directory, but each can have its own.
func TestBackupsSideBySide(t *testing.T) {
	t.Parallel()
	n := startNode(t, "A")
	one, two := t.TempDir(), t.TempDir()
	startBackup(t, one, n.addr)
	durable(t, n.c, 1)
	second := startProgram(t, "doozer-backup", nil, "the second", "run", "-d", one, "-a", n.addr)
	assert.Equal(t, 75, second.status(t, patience))
	assert.T(t, oneLine(second.Stderr.String(), "doozer-backup: "), second.Stderr.String())
	startProgram(t, "doozer-backup", nil, "the third", "run", "-d", two, "-a", n.addr, "-report", "/ctl/backup/two",
		"-fsync", "20ms")
	expectFile(t, n.c, "/ctl/backup/two")
	mark := set(t, n.c, "/x", client.Missing, "x")
	out := prints(t, n.addr,
		fmt.Sprintf("doozer -t 60 wait-durable %d %s && doozer -t 60 wait-durable %d /ctl/backup/two",
			mark, report, mark))
	assert.Equal(t, 2, strings.Count(out, "\n"), out)
	for _, dir := range []string{one, two} {
		sameAsNode(t, archive(t, dir), n, mark)
	}
}

// expectFile waits until a file exists.
func expectFile(t *testing.T, c *client.Client, path string) {
	t.Helper()
	poll.UntilNil(t, path+" is there", func() error {
		_, rev, err := c.Get(timed(t), path)
		if err == nil && rev == client.Missing {
			err = errors.New("it is not")
		}
		return err
	})
}

// Snapshots are made from the data on disk while it is being written, and old data is dropped.
// Every revision that is kept can be restored exactly.
func TestBackupKeeps(t *testing.T) {
	t.Parallel()
	n := startNode(t, "A")
	dir := t.TempDir()
	b := startBackup(t, dir, n.addr, "-segment", "5kB", "-snapshot-size", "10kB", "-keep-revs", "300")
	durable(t, n.c, 1)
	durable(t, n.c, set(t, n.c, "/first", client.Missing, "")) // the first durable data is only a snapshot
	first := archive(t, dir).Segments[0].Path
	l := newLoad(t, 10*time.Millisecond)
	l.through(n.addr, 4)
	b.logged(t, "saved a snapshot\"")
	b.logged(t, "pruned old files")
	l.end()
	mark := set(t, n.c, "/mark", client.Clobber, "")
	durable(t, n.c, mark)
	b.Signal(syscall.SIGTERM) // otherwise it might drop files that are about to be read
	assert.Equal(t, 0, b.status(t, patience))
	a := archive(t, dir)
	assert.NotEqual(t, first, a.Segments[0].Path)
	sound(t, a)
	from := a.Snapshots[0].Rev
	assert.T(t, mark-from >= 300, from, mark)
	for rev := from; rev <= mark; rev += (mark - from) / 7 {
		sameAsNode(t, a, n, rev)
	}
}
