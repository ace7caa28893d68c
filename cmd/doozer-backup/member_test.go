package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// memberNode is a cluster of one node that recovers from a journal.
type memberNode struct {
	*node
	addr string
	end  func()
}

// startMember starts a node whose cluster has these files since revision first. An empty addr is a
// new one, at which further nodes can start.
func startMember(t *testing.T, addr, id string, first int64, files map[string]string) *memberNode {
	t.Helper()
	st, err := store.Restore(store.Config{}, first, first, func(yield func(store.File) bool) {
		for _, path := range slices.Sorted(maps.Keys(files)) {
			if !yield(store.File{Path: path, Value: []byte(files[path]), Rev: first}) {
				return
			}
		}
	})

	assert.Equal(t, nil, err)
	if addr == "" {
		addr, err = testcluster.FreeAddr()
		assert.Equal(t, nil, err)
	}

	l, err := net.Listen("tcp", addr)
	assert.Equal(t, nil, err)
	n, end, err := serveAt(l, server.Config{Store: st, Journal: id})
	assert.Equal(t, nil, err)
	return &memberNode{n, l.Addr().String(), end}
}

func (n *memberNode) put(t *testing.T, path, value string) (rev int64) {
	t.Helper()
	var err error
	n.do(func() {
		err = n.write(path, value)
		rev = n.store.View().Applied()
	})
	assert.Equal(t, nil, err)
	return rev
}

// awaitSaved waits until the journal has reported a revision of a cluster, and checks that it is on
// disk.
func (n *memberNode) awaitSaved(t *testing.T, dir, id, cluster string, rev int64) {
	t.Helper()
	late := time.Now().Add(awaitLimit)
	for time.Now().Before(late) {
		text, _ := n.store.View().Get(ctl.Saved + "/" + id)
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

func memberConfig(dir, addr string) *runConfig {
	return &runConfig{
		dir:           dir,
		target:        target{addr: addr},
		member:        true,
		segment:       1 << 20,
		snapshotBytes: 1 << 20,
		snapshotAge:   time.Hour,
	}
}

// runMember runs "run -member" until stop is called, which returns its error.
func runMember(t *testing.T, dir, addr string) (stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- runFollower(ctx, memberConfig(dir, addr), slog.New(slog.DiscardHandler)) }()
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

// awaitStatus waits until the status, which is written each second, has a text.
func awaitStatus(t *testing.T, dir, text string) {
	t.Helper()
	for late := time.Now().Add(awaitLimit); ; time.Sleep(10 * time.Millisecond) {
		_, out, errs := asked(t, dir)
		if strings.Contains(out, text) {
			return
		}
		assert.T(t, time.Now().Before(late), out, errs)
	}
}

func clusterFiles(id, origin, root string) map[string]string {
	files := map[string]string{ctl.Name: "c", ctl.ID: id, "/data": "of " + id}
	if origin != "" {
		files[ctl.Origin] = origin
	}
	if root != "" {
		files[ctl.Begun] = root + " " + id + " 1"
	}
	return files
}

// The journal reports what is on disk, also of the successors of its cluster, and of one that it
// has not seen.
func TestMember(t *testing.T) {
	dir := t.TempDir()
	id, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	n := startMember(t, "", id, 1000, clusterFiles("A", "", "A"))
	stop := runMember(t, dir, n.addr)
	n.awaitSaved(t, dir, id, "A", n.put(t, "/x", "1"))
	n.awaitSaved(t, dir, id, "A", n.put(t, "/x", "2"))
	n.end()

	n = startMember(t, n.addr, id, 5000, clusterFiles("B", "A 1003", "A"))
	n.awaitSaved(t, dir, id, "B", n.put(t, "/x", "3"))
	awaitStatus(t, dir, "journal    "+id+", from which the node recovers; reported up to 5")
	last := n.put(t, "/x", "4")
	assert.Equal(t, nil, stop()) // it still reports what arrived
	n.awaitSaved(t, dir, id, "B", last)
	n.end()

	n = startMember(t, n.addr, id, 9000, clusterFiles("D", "C 7000", "A"))
	stop = runMember(t, dir, n.addr)
	n.awaitSaved(t, dir, id, "D", n.put(t, "/x", "5"))
	assert.Equal(t, nil, stop())
	n.end()

	n = startMember(t, n.addr, id, 12000, clusterFiles("X", "Y 1", "Y"))
	err = runFollower(t.Context(), memberConfig(dir, n.addr), slog.New(slog.DiscardHandler))
	assert.T(t, errors.Is(err, errOtherCluster), err)
	assert.T(t, strings.Contains(err.Error(), "is of another cluster than the node"), err)
	n.end()
}

// A journal that went back to an older state begins again with a snapshot, and not with the changes
// since.
func TestMemberWentBack(t *testing.T) {
	dir := t.TempDir() + "/j"
	id, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	n := startMember(t, "", id, 1000, clusterFiles("A", "", "A"))
	defer n.end()
	stop := runMember(t, dir, n.addr)
	n.awaitSaved(t, dir, id, "A", n.put(t, "/x", "1"))
	assert.Equal(t, nil, stop())
	old := t.TempDir() + "/old"
	assert.Equal(t, nil, os.CopyFS(old, os.DirFS(dir)))

	stop = runMember(t, dir, n.addr)
	lost := n.put(t, "/x", "2")
	n.awaitSaved(t, dir, id, "A", lost)
	assert.Equal(t, nil, stop())

	stop = runMember(t, old, n.addr)
	n.awaitSaved(t, old, id, "A", n.put(t, "/x", "3"))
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
	n := startMember(t, "", id, 1000, clusterFiles("A", "", "A"))
	defer n.end()
	j, err := journal.Open(dir, journal.Config{Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, err)
	defer j.Close()
	log, cfg := newTold(), memberConfig(dir, n.addr)
	f, err := newFollower(cfg, j, slog.New(log))
	assert.Equal(t, nil, err)
	m := newMember(f, cfg, id)
	m.c, err = m.dial(t.Context())
	assert.Equal(t, nil, err)
	defer m.c.Close()
	n.put(t, ctl.Saved+"/"+id, "1000 A 1")

	m.saved.setRev(1000, "A", true)
	assert.Equal(t, nil, j.Begin("c", "A", 1001))
	assert.Equal(t, nil, j.Withdraw())
	after, err := m.nextStretch(t.Context())
	assert.T(t, after == 0 && err == nil && len(log.records) == 0, after, err, len(log.records))

	m.saved.setRev(999, "A", true)
	_, err = m.nextStretch(t.Context())
	assert.Equal(t, nil, err)
	log.next(t, "gone back to an older state")
}

// A member's journal whose files are removed continues with a snapshot, under the same id.
func TestMemberWithoutFiles(t *testing.T) {
	dir := t.TempDir() + "/j"
	id, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	n := startMember(t, "", id, 1000, clusterFiles("A", "", "A"))
	defer n.end()
	stop := runMember(t, dir, n.addr)
	n.awaitSaved(t, dir, id, "A", n.put(t, "/x", "1"))
	assert.Equal(t, nil, os.RemoveAll(dir))
	n.awaitSaved(t, dir, id, "A", n.put(t, "/x", "2"))
	same, err := journal.ReadID(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, id, same)
	assert.Equal(t, nil, stop())
}

// The reason for which a node does not use a journal can be in the journal itself.
func TestMemberWithoutTheEnd(t *testing.T) {
	dir := t.TempDir()
	assert.Equal(t, nil, makeJournals(dir))
	dir += "/good"
	assert.Equal(t, nil, findDamage(dir))
	assert.Equal(t, nil, os.Remove(dir+"/00000002-0000000000000108.seg"))
	n := startMember(t, "", "", 1000, clusterFiles("ID", "", "ID"))
	defer n.end()
	stop := runMember(t, dir, n.addr)
	awaitTrouble(t, dir,
		"this journal is damaged, so the node does not use it; stop both, move the folder away, and start them again: ")
	assert.Equal(t, nil, stop())
}

func awaitTrouble(t *testing.T, dir, text string) {
	t.Helper()
	for late := time.Now().Add(awaitLimit); ; time.Sleep(10 * time.Millisecond) {
		_, _, errs := asked(t, dir)
		if strings.Contains(errs, text) {
			return
		}
		assert.T(t, time.Now().Before(late), errs)
	}
}

// A node that does not use the journal is not followed, and the status has the reason.
func TestMemberOfAnotherNode(t *testing.T) {
	dir := t.TempDir()
	n := startMember(t, "", "OTHER", 1000, clusterFiles("A", "", "A"))
	defer n.end()
	stop := runMember(t, dir, n.addr)
	awaitStatus(t, dir, "reported up to 0")
	awaitTrouble(t, dir, "it uses another one")
	assert.Equal(t, nil, stop())
}
