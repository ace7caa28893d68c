package writer

import (
	"context"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// site is a writer and three addresses for nodes, in memory and in virtual time.
type site struct {
	t       *testing.T
	network memnet.Network
	disk    *memdisk.Disk
	cfg     *Config
	node    server.Config // for the next nodes
	addrs   []string
	nodes   [3]*fakenode.Member
	stop    func() error // ends the writer
}

// runAtSite runs a subtest with the settings of a backup.
func runAtSite(t *testing.T, name string, test func(*testing.T, *site)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &site{t: t, disk: memdisk.New(1), addrs: []string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"}}
			s.cfg = memberConfig(memoryDir, strings.Join(s.addrs, ","))
			s.cfg.Member, s.cfg.Keep = false, journal.Retention{Revs: 1}
			s.cfg.Client.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
				return s.network.Dial(ctx, addr)
			}
			defer s.end(0, 1, 2)
			test(t, s)
			assert.Equal(t, nil, s.stop())
		})
	})
}

// serve replaces the nodes at some addresses by those of a cluster with files since a revision.
func (s *site) serve(first int64, files map[string]string, at ...int) {
	var sorted []store.File
	for _, path := range slices.Sorted(maps.Keys(files)) {
		sorted = append(sorted, store.File{Path: path, Value: []byte(files[path]), Rev: first})
	}
	var err error
	s.node.Store, err = store.Restore(store.Config{}, first, first, slices.Values(sorted))
	assert.Equal(s.t, nil, err)
	s.end(at...)
	for _, i := range at {
		l, err := s.network.Listen(s.addrs[i])
		assert.Equal(s.t, nil, err)
		n, end, err := fakenode.ServeAt(l, s.node)
		assert.Equal(s.t, nil, err)
		s.nodes[i] = &fakenode.Member{Node: n, End: end}
	}
}

func (s *site) end(at ...int) {
	synctest.Wait() // a node closes its listener only if it has begun to serve
	for _, i := range at {
		if s.nodes[i] != nil {
			s.nodes[i].End()
			s.nodes[i] = nil
		}
	}
}

func (s *site) start() { s.stop = runWriterIn(fsenv.With(s.t.Context(), s.disk.Start()), s.t, s.cfg) }

// expect lets the writer settle, and checks its cluster and a part of its errors; "": there is none.
func (s *site) expect(cluster, trouble string) *status.Journal {
	s.t.Helper()
	time.Sleep(time.Minute)
	synctest.Wait()
	now, err := status.Read(s.disk.Start(), memoryDir)
	assert.Equal(s.t, nil, err)
	errs := now.ErrorText()
	if now.ID != cluster || !strings.Contains(errs, trouble) || trouble == "" && errs != "" {
		s.t.Fatalf("the writer is at %q with the errors %q; want %q and %q", now.ID, errs, cluster, trouble)
	}
	return now
}

// write writes /x at a node, and checks that the journal has it.
func (s *site) write(at int, cluster string) (rev int64) {
	s.t.Helper()
	s.expect(cluster, "")
	rev = s.nodes[at].Put(s.t, "/x", "last of "+cluster)
	s.expect(cluster, "")
	a, err := startOn(s.t, s.disk).Read(memoryDir)
	assert.Equal(s.t, nil, err)
	tree, err := a.At(rev, nil)
	assert.Equal(s.t, nil, err)
	assert.Equal(s.t, "last of "+cluster, string(tree.Files["/x"].Value))
	assert.Equal(s.t, "of "+cluster, string(tree.Files["/data"].Value))
	return rev
}

// discarded returns the values of /x in the discarded snapshots and folders.
func (s *site) discarded() (values []string) {
	entries, err := s.disk.Start().ReadDir(memoryDir)
	assert.Equal(s.t, nil, err)
	for _, e := range entries {
		path := filepath.Join(memoryDir, e.Name())
		switch {
		case !strings.Contains(e.Name(), "discarded-"):
		case e.IsDir():
			tree, err := startOn(s.t, s.disk).SalvageLatest(path)
			assert.Equal(s.t, nil, err)
			values = append(values, string(tree.Files["/x"].Value))
		default:
			b, err := s.disk.Start().ReadFile(path)
			assert.Equal(s.t, nil, err)
			copied := filepath.Join(s.t.TempDir(), e.Name())
			assert.Equal(s.t, nil, fsenv.WriteFile(fsenv.OS{}, copied, b, 0o600))
			tree, err := journal.LoadSnapshot(copied)
			assert.Equal(s.t, nil, err)
			values = append(values, string(tree.Files["/x"].Value))
		}
	}
	return values
}

// damage cuts the last byte off each snapshot.
func (s *site) damage() {
	a, err := startOn(s.t, s.disk).Read(memoryDir)
	assert.Equal(s.t, nil, err)
	for _, snap := range a.Snapshots {
		b, err := s.disk.Start().ReadFile(snap.Path)
		assert.Equal(s.t, nil, err)
		assert.Equal(s.t, nil, fsenv.ReplaceFile(s.disk.Start(), snap.Path, b[:len(b)-1], 0o600))
	}
}

func firstFiles() map[string]string { return fakenode.ClusterFiles("A", "", "A") }

func restoredFiles() map[string]string {
	files := servingFiles("S", "A 1000", 1)
	delete(files, ctl.Lost)
	return files
}

// followFirst makes the journal end with a write at revision 1001 of the cluster A, which then ends.
func (s *site) followFirst(files map[string]string) {
	s.serve(1000, files, 0)
	s.start()
	s.write(0, "A")
	s.end(0)
}

const waitsForMost = "the backup waits for its cluster A, or until 2 of its 3 addresses serve another: S at 127.0.0.1:3"

// Promise: backup-ignores-outdated-minority
//
// Promise: backup-saves-before-switch
func TestBackupFollowsMostAddresses(t *testing.T) {
	for name, stray := range map[string]map[string]string{
		"restored": restoredFiles(), "rolled back": servingFiles("S", "A 1000", 5000),
	} {
		runAtSite(t, name, func(t *testing.T, s *site) {
			s.cfg.SnapshotAge = time.Minute // so retention drops all that it may
			s.followFirst(firstFiles())
			s.serve(5000, stray, 2)
			s.expect("A", waitsForMost)
			assert.Equal(t, nil, s.stop())
			s.start()
			s.expect("A", waitsForMost)

			s.serve(5000, stray, 1, 2)
			s.write(2, "S")
			assert.Equal(t, []string{"last of A"}, s.discarded())

			s.serve(2000, firstFiles(), 1)
			s.expect("S", "")
			s.serve(2000, firstFiles(), 0, 1) // the stray still serves the backup
			s.write(0, "A")
			assert.Equal(t, []string{"last of A", "last of S"}, s.discarded())
		})
	}
}

func TestBackupJudgesRecoveryByFork(t *testing.T) {
	journals := func(mode, reported string) map[string]string {
		return map[string]string{
			ctl.Durable: mode, ctl.Journals: "J K L", ctl.Saved + "/J": "1001 A", ctl.Saved + "/K": reported,
		}
	}
	line := func(last int64) string {
		return string(ctl.FormatLine([]ctl.Fork{
			{From: "A", Last: last, To: "B", Kind: ctl.ForkRecovered},
			{From: "B", Last: 3000, To: "S", Kind: ctl.ForkRecovered},
		}))
	}
	for _, c := range []struct {
		name         string
		visible      map[string]string
		origin, line string
		follows      bool
	}{
		{"few rights, an origin without a line", nil, "A 1001", "", true},
		{"two recoveries", nil, "B 3000", line(1001), true},
		{"the first of two drops a write", nil, "B 3000", line(1000), false},
		{"no line", nil, "B 3000", "", false},
		{"fast mode", journals("off", "1000 A"), "A 1000", "", true},
		{"fast mode, reported", journals("off", "1001 A"), "A 1000", "", false},
		{"durable mode, not reported yet", journals(ctl.DurableOn, "1000 A"), "A 1000", "", false},
	} {
		runAtSite(t, c.name, func(t *testing.T, s *site) {
			first, next := firstFiles(), servingFiles("S", c.origin, 5000)
			maps.Copy(first, c.visible)
			next[ctl.Line] = c.line
			s.followFirst(first)
			s.serve(5000, next, 2)
			if c.follows {
				s.write(2, "S")
			} else {
				s.expect("A", waitsForMost)
			}
			assert.Equal(t, 0, len(s.discarded()))
		})
	}
}

func TestBackupNextToOtherClusters(t *testing.T) {
	runAtSite(t, "foreign", func(t *testing.T, s *site) {
		s.followFirst(firstFiles())
		s.serve(5000, fakenode.ClusterFiles("X", "", "X"), 0, 1, 2)
		s.expect("A", "cluster: ")
	})
	runAtSite(t, "its own returns", func(t *testing.T, s *site) {
		s.cfg.Addr += "," + s.addrs[2] + "," + s.addrs[2] // that counts once
		s.followFirst(firstFiles())
		s.serve(5000, restoredFiles(), 2)
		s.expect("A", waitsForMost)
		s.serve(1001, firstFiles(), 0)
		s.write(0, "A")
	})
	runAtSite(t, "a load balancer", func(t *testing.T, s *site) {
		var dials atomic.Int64
		s.cfg.Addr = s.addrs[0]
		s.cfg.Client.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			i := min(dials.Add(1)%4, 1) // three of four connections go to the second node, if it is up
			conn, err := s.network.Dial(ctx, s.addrs[i])
			if err != nil {
				return s.network.Dial(ctx, s.addrs[1-i])
			}
			return conn, nil
		}
		s.serve(1000, firstFiles(), 0)
		s.start()
		s.write(0, "A")
		s.serve(5000, restoredFiles(), 1)
		s.write(0, "A")
		s.end(0)
		s.write(1, "S")
		assert.Equal(t, []string{"last of A"}, s.discarded())
	})
	runAtSite(t, "a name service", func(t *testing.T, s *site) {
		s.serve(1, map[string]string{ctl.Services + "/c/1": s.addrs[0]}, 1)
		s.cfg.Addr, s.cfg.Client.Boot = "doozer:?cn=c", s.addrs[1]
		s.followFirst(firstFiles())
		s.serve(5000, restoredFiles(), 0)
		s.write(0, "S")
	})
	runAtSite(t, "damaged", func(t *testing.T, s *site) {
		s.followFirst(firstFiles())
		s.damage()
		s.serve(5000, restoredFiles(), 2)
		s.expect("A", waitsForMost)
		s.expect("A", "the journal is damaged, and needs")
		s.serve(5000, restoredFiles(), 1, 2)
		s.write(2, "S")
		assert.Equal(t, []string{"last of A"}, s.discarded())
	})
	for name, first := range map[string]int64{"full disk, higher": 5000, "full disk, lower": 500} {
		runAtSite(t, name, func(t *testing.T, s *site) {
			s.disk.SetCapacity(1 << 30)
			s.followFirst(firstFiles())
			s.disk.Fill(0)
			s.serve(first, restoredFiles(), 1, 2)
			s.expect("A", "no space left")
			s.disk.Unfill()
			s.write(2, "S")
			assert.Equal(t, []string{"last of A"}, s.discarded())
		})
	}
}

func TestBackupReportsLostWrites(t *testing.T) {
	reported := func(s *site) string {
		text, _ := s.node.Store.View().Get(s.cfg.Report + ctl.LossSuffix)
		return string(text)
	}
	runAtSite(t, "rolled back", func(t *testing.T, s *site) {
		s.followFirst(firstFiles())
		s.serve(5000, servingFiles("S", "A 1000", 5000), 1, 2)
		loss := s.expect("S", "").Loss
		assert.Equal(t, int64(1001), loss.Rev)
		saved, err := s.disk.Start().ReadFile(filepath.Join(memoryDir, "losses.json"))
		assert.Equal(t, nil, err)
		assert.Equal(t, `[{"cluster":"A","rev":1001}]`, string(saved), "the format of release 1.3.0")

		assert.Equal(t, nil, s.stop())
		s.cfg.Report = ctl.Backups + "/b"
		s.start()
		trouble := s.expect("S", "").FindTrouble(true, time.Minute, time.Now())
		assert.T(t, trouble != nil && strings.Contains(trouble.Error(), loss.Snapshot), trouble)
		assert.T(t, strings.Contains(reported(s), loss.Snapshot), reported(s))

		assert.Equal(t, nil, s.disk.Start().Remove(filepath.Join(memoryDir, filepath.Base(loss.Snapshot))))
		assert.Equal(t, int64(0), s.expect("S", "").Loss.Rev)
		assert.Equal(t, "", reported(s))
	})
}

func TestLosesWritesTo(t *testing.T) {
	for _, c := range []struct {
		written int64
		next    ctl.Fork
		want    bool
	}{
		{25, ctl.Fork{From: "B", Last: 25, To: "C", Kind: ctl.ForkRecovered}, false},
		{25, ctl.Fork{From: "B", Last: 24, To: "C", Kind: ctl.ForkForced}, true},
		{25, ctl.Fork{From: "B", Last: 24, To: "C", Kind: ctl.ForkRestored}, false},
		{25, ctl.Fork{From: "A", Last: 10, To: "C", Kind: ctl.ForkRecovered}, true},
		{9, ctl.Fork{From: "A", Last: 9, To: "C", Kind: ctl.ForkRecovered}, false},
		{25, ctl.Fork{To: "A"}, true},
		{9, ctl.Fork{To: "A"}, false},
	} {
		own := savedTree{rev: 30, written: c.written, line: []ctl.Fork{{From: "A", Last: 10, To: "B"}}}
		next := nodeCluster{line: []ctl.Fork{c.next}}
		own.cluster.ID, next.ID = "B", c.next.To
		assert.Equal(t, c.want, own.losesWritesTo(next), c)
	}
}
