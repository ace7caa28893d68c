package writer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/testjournal"
	"github.com/ha/doozer/journal"
)

// awaitLimit is how long a test waits for an expected event.
const awaitLimit = time.Minute

// awaitSaved waits until the journal has reported a revision of a cluster, and checks that it is on
// disk.
func awaitSaved(t *testing.T, n *fakenode.Member, dir, id, cluster string, rev int64) {
	t.Helper()
	late := time.Now().Add(awaitLimit)
	for time.Now().Before(late) {
		text, _ := n.Store.View().Get(ctl.Saved + "/" + id)
		var saved int64
		var of string
		if n, _ := fmt.Sscan(string(text), &saved, &of); n == 2 && of == cluster && saved >= rev {
			l, err := journal.LoadLatest(dir)
			assert.Equal(t, nil, err)
			assert.Equal(t, cluster, l.Head.Id)
			assert.T(t, l.Head.Rev >= saved, l.Head.Rev, saved)
			return
		}
		time.Sleep(time.Millisecond)
	}
	t.Fatalf("revision %d of %s is not reported", rev, cluster)
}

func memberConfig(dir, addr string) *Config {
	return &Config{
		Dir:           dir,
		Addr:          addr,
		Member:        true,
		SegmentBytes:  1 << 20,
		SnapshotBytes: 1 << 20,
		SnapshotAge:   time.Hour,
		Log:           slog.New(slog.DiscardHandler),
	}
}

// runMember writes the journal of a member until stop is called, which returns its error.
func runMember(t *testing.T, dir, addr string) (stop func() error) {
	t.Helper()
	return runWriter(t, memberConfig(dir, addr))
}

// runWriter is runMember for any settings.
func runWriter(t *testing.T, cfg *Config) (stop func() error) {
	t.Helper()
	return runWriterIn(t.Context(), t, cfg)
}

// runWriterIn is runWriter for the disk of a context.
func runWriterIn(ctx context.Context, t *testing.T, cfg *Config) (stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, *cfg) }()
	t.Cleanup(cancel)
	return func() error {
		cancel()
		select {
		case err := <-ended:
			return err
		case <-time.After(awaitLimit):
			return errors.New("it does not end")
		}
	}
}

// awaitStatus waits until the status, which is written each second, is as wanted.
func awaitStatus(t *testing.T, dir, want string, isWanted func(*status.Journal) bool) {
	t.Helper()
	for late := time.Now().Add(awaitLimit); ; time.Sleep(10 * time.Millisecond) {
		s, err := status.Read(fsenv.OS{}, dir)
		if err == nil && isWanted(s) {
			return
		}
		assert.Tf(t, time.Now().Before(late), "the status is %+v (error: %v), want %s", s, err, want)
	}
}

// awaitTrouble waits until "doozer-backup status" would fail with a text.
func awaitTrouble(t *testing.T, dir, text string) {
	t.Helper()
	awaitStatus(t, dir, "the trouble "+text, func(s *status.Journal) bool {
		err := s.FindTrouble(journal.Locked(dir), time.Minute, time.Now())
		return err != nil && strings.Contains(err.Error(), text)
	})
}

// The journal reports what is on disk, also of the successors of its cluster, and of one that it
// has not seen.
func TestMember(t *testing.T) {
	dir := t.TempDir()
	id, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	n := fakenode.StartMember(t, "", id, 1000, fakenode.ClusterFiles("A", "", "A"))
	stop := runMember(t, dir, n.Addr)
	awaitSaved(t, n, dir, id, "A", n.Put(t, "/x", "1"))
	awaitSaved(t, n, dir, id, "A", n.Put(t, "/x", "2"))
	n.End()

	n = fakenode.StartMember(t, n.Addr, id, 5000, fakenode.ClusterFiles("B", "A 1003", "A"))
	awaitSaved(t, n, dir, id, "B", n.Put(t, "/x", "3"))
	awaitStatus(t, dir, "the journal's id and a report of B", func(s *status.Journal) bool {
		return s.Journal == id && s.Reported/1000 == 5
	})
	last := n.Put(t, "/x", "4")
	assert.Equal(t, nil, stop()) // it still reports what arrived
	awaitSaved(t, n, dir, id, "B", last)
	n.End()

	n = fakenode.StartMember(t, n.Addr, id, 9000, fakenode.ClusterFiles("D", "C 7000", "A"))
	stop = runMember(t, dir, n.Addr)
	awaitSaved(t, n, dir, id, "D", n.Put(t, "/x", "5"))
	assert.Equal(t, nil, stop())
	n.End()

	n = fakenode.StartMember(t, n.Addr, id, 12000, fakenode.ClusterFiles("X", "Y 1", "Y"))
	err = Run(t.Context(), *memberConfig(dir, n.Addr))
	assert.T(t, errors.Is(err, errOtherCluster), err)
	assert.T(t, strings.Contains(err.Error(), "belongs to another cluster than the node"), err)
	n.End()
}

// A journal that went back to an older state begins again with a snapshot, and not with the changes
// since.
func TestMemberWentBack(t *testing.T) {
	dir := t.TempDir() + "/j"
	id, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	n := fakenode.StartMember(t, "", id, 1000, fakenode.ClusterFiles("A", "", "A"))
	defer n.End()
	stop := runMember(t, dir, n.Addr)
	awaitSaved(t, n, dir, id, "A", n.Put(t, "/x", "1"))
	assert.Equal(t, nil, stop())
	old := t.TempDir() + "/old"
	assert.Equal(t, nil, os.CopyFS(old, os.DirFS(dir)))

	stop = runMember(t, dir, n.Addr)
	lost := n.Put(t, "/x", "2")
	awaitSaved(t, n, dir, id, "A", lost)
	assert.Equal(t, nil, stop())

	stop = runMember(t, old, n.Addr)
	awaitSaved(t, n, old, id, "A", n.Put(t, "/x", "3"))
	assert.Equal(t, nil, stop())
	a, err := journal.Read(old)
	assert.Equal(t, nil, err)
	assert.T(t, a.Snapshots[len(a.Snapshots)-1].Rev >= lost, a.Snapshots, lost)
}

// A journal that lost its node before a new snapshot was complete begins another one. That is no
// sign of an older disk.
func TestMemberWithoutNewSnapshot(t *testing.T) {
	dir := t.TempDir()
	id, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	n := fakenode.StartMember(t, "", id, 1000, fakenode.ClusterFiles("A", "", "A"))
	defer n.End()
	j, err := journal.Open(dir, journal.Config{Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, err)
	defer j.Close()
	log, cfg := newTold(), memberConfig(dir, n.Addr)
	cfg.Log = slog.New(log)
	f, err := newTailer(cfg, j)
	assert.Equal(t, nil, err)
	m := newMember(f, cfg, id)
	m.c, err = m.dial(t.Context())
	assert.Equal(t, nil, err)
	defer m.c.Close()
	n.Put(t, ctl.Saved+"/"+id, "1000 A 1")

	m.saved.setRev(1000, "A", true)
	assert.Equal(t, nil, j.Begin("c", "A", 1001))
	assert.Equal(t, nil, j.Withdraw())
	after, err := m.nextStretch(t.Context())
	assert.T(t, after == 0 && err == nil && len(log.records) == 0, after, err, len(log.records))

	m.saved.setRev(999, "A", true)
	_, err = m.nextStretch(t.Context())
	assert.Equal(t, nil, err)
	log.next(t, "the journal was rolled back")
}

// A member's journal whose files are removed continues with a snapshot, under the same id.
func TestMemberWithoutFiles(t *testing.T) {
	dir := t.TempDir() + "/j"
	id, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	n := fakenode.StartMember(t, "", id, 1000, fakenode.ClusterFiles("A", "", "A"))
	defer n.End()
	stop := runMember(t, dir, n.Addr)
	awaitSaved(t, n, dir, id, "A", n.Put(t, "/x", "1"))
	assert.Equal(t, nil, os.Rename(dir, dir+"-gone")) // RemoveAll fails if the writer adds a file meanwhile
	awaitSaved(t, n, dir, id, "A", n.Put(t, "/x", "2"))
	same, err := journal.ReadID(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, id, same)
	assert.Equal(t, nil, stop())
}

// The reason for which a node does not use a journal can be in the journal itself.
func TestMemberWithoutTheEnd(t *testing.T) {
	dir := t.TempDir()
	assert.Equal(t, nil, testjournal.MakeAll(dir))
	dir += "/good"
	assert.Equal(t, nil, findDamage(journal.Disk{}, dir))
	assert.Equal(t, nil, os.Remove(dir+"/00000002-0000000000000108.seg"))
	n := fakenode.StartMember(t, "", "", 1000, fakenode.ClusterFiles("ID", "", "ID"))
	defer n.End()
	stop := runMember(t, dir, n.Addr)
	awaitTrouble(t, dir,
		"this journal is damaged, so the node does not use it; stop the node and its journal writer, move the files out of the data directory, and start both again: ")
	assert.Equal(t, nil, stop())
}

// A node that does not use the journal is not followed, and the status has the reason.
func TestMemberOfAnotherNode(t *testing.T) {
	dir := t.TempDir()
	n := fakenode.StartMember(t, "", "OTHER", 1000, fakenode.ClusterFiles("A", "", "A"))
	defer n.End()
	stop := runMember(t, dir, n.Addr)
	awaitStatus(t, dir, "a journal's id and no report", func(s *status.Journal) bool {
		return s.Journal != "" && s.Reported == 0
	})
	awaitTrouble(t, dir, "it uses another one")
	assert.Equal(t, nil, stop())
}
