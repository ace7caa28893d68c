package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/journal"
)

// These tests open the data that the programs of earlier releases have stored. See testdata/stored.

// storedArchive is the name of an archive in testdata/stored.
type storedArchive string

// storedArchives are all archives. Each has the data of the one before, and may add to that.
var storedArchives = []storedArchive{
	"e4814d0e", "98bc8ec3-from-e4814d0e", "98bc8ec3", "41324522", "d319c6ce", "43ab01a8", "9b232274", "92cf512d",
	"9ae40641", "fdcf7369", "395a9b8f", "4b841eec", "cbf65115", "3b9b7f62",
}

// The first archives with a kind of data.
const (
	withDataDirs    storedArchive = "98bc8ec3-from-e4814d0e"
	withUsers       storedArchive = "98bc8ec3" // also with TTLs, authors, and all names of files
	withGroups      storedArchive = "41324522" // also with a quota
	withTouched     storedArchive = "92cf512d"
	withReasons     storedArchive = "9ae40641" // also with a move, and a drain by name
	withHostDrain   storedArchive = "395a9b8f"
	withDoubleDrain storedArchive = "4b841eec"
	withMonitor     storedArchive = "3b9b7f62" // also with groups that add up, an inherited drain, and exclusions
)

// storedEnv has the administrator's secret of all stored clusters.
var storedEnv = []string{"DOOZER_RWSECRET=the-secret-of-the-stored-clusters"}

// has reports whether a has the data that first has added.
func (a storedArchive) has(first storedArchive) bool {
	return slices.Index(storedArchives, a) >= slices.Index(storedArchives, first)
}

// isOf reports whether the programs of a commit have written a.
func (a storedArchive) isOf(commit string) bool { return strings.HasPrefix(string(a), commit) }

// files returns the values of the files below /app.
func (a storedArchive) files() map[string]string {
	files := map[string]string{
		"/app/port": "333", "/app/empty": "", "/app/binary": "\x00\xff\n", "/app/pair/a": "A", "/app/pair/b": "B",
		"/app/last": "ended",
	}
	if a.has(withUsers) {
		files["/app/größe:80"], files["/app/flag"] = "large", "on"
	}
	if a.has(withReasons) {
		files["/app/reasoned"] = "yes"
	}
	return files
}

// stored is an archive that a test has unpacked.
type stored struct {
	storedArchive
	t   *testing.T
	dir string
}

func unpackStored(t *testing.T, a storedArchive) stored {
	testenv.NeedsTool(t, "tar")
	s := stored{a, t, t.TempDir()}
	path := filepath.Join("testdata", "stored", string(a)+".tar.gz")
	testenv.TrackFile(t, path)
	_, errs, status := runs(t, nil, "", "tar", "--no-same-owner", "-xzf", path, "-C", s.dir)
	assert.Equal(t, 0, status, errs)
	return s
}

// forStored runs a test with each archive from first on.
func forStored(t *testing.T, first storedArchive, test func(t *testing.T, s stored)) {
	testenv.SkipIfShort(t)
	t.Parallel()
	for _, a := range storedArchives[slices.Index(storedArchives, first):] {
		t.Run(string(a), func(t *testing.T) {
			t.Parallel()
			test(t, unpackStored(t, a))
		})
	}
}

// run runs a command line in the archive's folder, and returns its output. n is the node of its
// commands, or nil.
func (s stored) run(n *node, line string) string {
	s.t.Helper()
	env := append([]string{"DIR=" + s.dir}, storedEnv...)
	if n != nil {
		env = append(env, "DOOZER_URI="+n.addr)
	}
	out, errs, status := runs(s.t, env, "", "sh", "-ec", `cd "$DIR"; `+line)
	assert.Equal(s.t, 0, status, line, errs)
	return out
}

// checkFiles checks the values below /app, and the TTL among them.
func (s stored) checkFiles(n *node, want map[string]string) {
	s.t.Helper()
	values := make(map[string]string)
	for f, err := range n.c.Walk(timed(s.t), "/app/**") {
		assert.Equal(s.t, nil, err)
		values[f.Path] = string(f.Value)
	}
	assert.Equal(s.t, want, values)
	if want["/app/flag"] != "" {
		expect(s.t, n.c, "/ctl/link/app/flag", "for 8000h0m0s")
	}
}

// checkRevisions checks that the files have the revisions that the release has exported.
func (s stored) checkRevisions(n *node) {
	s.t.Helper()
	export, err := os.ReadFile(filepath.Join(s.dir, "backup-export.jsonl"))
	assert.T(s.t, err == nil && len(export) > 0, err)
	for line := range strings.Lines(string(export)) {
		var f struct {
			Path string
			Rev  int64
		}
		assert.Equal(s.t, nil, json.Unmarshal([]byte(line), &f))
		_, rev := get(s.t, n.c, f.Path)
		assert.Equal(s.t, f.Rev, rev, f.Path)
	}
}

// checkTree checks that a node has the whole stored tree. It deletes a file, and ends the drains.
func (s stored) checkTree(n *node) {
	s.t.Helper()
	t := s.t
	s.checkFiles(n, s.files())
	expect(t, n.c, "/ctl/format", "4")

	if s.has(withUsers) {
		const asDeploy = "DOOZER_RWSECRET= DOOZER_USER=deploy:the-secret-of-the-user-deploy "
		s.run(n, asDeploy+"doozer rm /app/empty")
		require.Contains(t, s.run(n, asDeploy+"doozer put /other 1 2>&1 || true"), "permission denied")
		require.Contains(t, originsOf(t, n.c), "/app/größe:80 deploy@127.0.0.1 2027-01-")
	}
	if s.has(withGroups) {
		s.run(n, "doozer can deploy read /web/x")
		expect(t, n.c, "/ctl/quota/app", "10kB")
	}
	if s.has(withReasons) {
		expect(t, n.c, "/new/a", "A")
		expect(t, n.c, "/new/sub/b", "B")
		s.checkDrains(n)
	}
	if s.has(withMonitor) {
		// By the order of her groups, ann could only read.
		s.run(n, "doozer can ann write /web/jobs/x; doozer stat /ctl/had-users")
		s.run(n, "DOOZER_RWSECRET= DOOZER_USER=ann:the-secret-of-the-user-ann doozer clients")
	}
	if s.isOf("395a9b8f") { // Its nodes accepted this write, which today's nodes refuse.
		expect(t, n.c, "/ctl/drained/app/a", strings.Repeat("0", 20000))
	}
}

// checkDrains checks that each drain has kept its reason, and ends by its own command.
func (s stored) checkDrains(n *node) {
	s.t.Helper()
	type drain struct{ undrain, ended string }
	drains := []drain{{"web/1", "web/1: this has ended the drain by name: new disk"}}
	if s.has(withHostDrain) {
		drains = append(drains, drain{"-host 10.0.0.2", "web/2: this has ended the drain of the host 10.0.0.2: new kernel"})
	}
	if s.has(withDoubleDrain) {
		drains = append(drains, drain{"-host 10.0.0.1", "web/1: this has ended the drain of the host 10.0.0.1: new rack"})
	}
	if s.has(withMonitor) {
		drains = append(drains, drain{"-host 10.0.0.4", "db/b: this has ended the drain of the host 10.0.0.4: new fan"})
	}
	for _, d := range drains {
		require.Contains(s.t, s.run(n, "doozer undrain "+d.undrain+" 2>&1"), d.ended)
	}
	for f, err := range n.c.Walk(timed(s.t), "/ctl/drained/services/**") {
		s.t.Error("a drain remains:", f.Path, err)
	}
}

// checkHistory checks the changes that a command like "doozer log" prints. n is nil for a backup.
func (s stored) checkHistory(n *node, log string) {
	s.t.Helper()
	changesOf := func(path string) (changes []string) {
		for line := range strings.Lines(s.run(n, log+" "+path+" | sort -n")) {
			changes = append(changes, strings.Join(strings.Fields(line)[2:5], " "))
		}
		return changes
	}
	ports := []string{"set /app/port 1", "set /app/port 2", "set /app/port 3"}
	if n == nil && s.isOf("98bc8ec3") { // Its backup had a gap after the power cut, and took a snapshot.
		ports = ports[:2]
	}
	assert.Equal(s.t, ports, changesOf("/app/port"))
	assert.Equal(s.t, []string{"set /app/gone 1", "del /app/gone 0"}, changesOf("/app/gone"))
	if s.has(withReasons) {
		require.Contains(s.t, s.run(n, log+" -reasons /app/reasoned"), `"a reason"`)
	}
}

// The nodes of a stopped cluster start with this release, and have all data and its history.
func TestStoredClusterStarts(t *testing.T) {
	forStored(t, withDataDirs, func(t *testing.T, s stored) {
		m := newMachines(t, 3)
		m.env = storedEnv
		for i := range m.procs {
			m.on(i, "-data-dir", filepath.Join(s.dir, fmt.Sprint("n", i)))
		}
		_, nodes := m.together()
		sameTrees(t, nodes)
		s.checkRevisions(nodes[0])
		s.checkTree(nodes[0])
		s.checkHistory(nodes[1], "doozer log")
		if s.isOf("395a9b8f") { // Today's nodes refuse these writes, too. A restore drops such files.
			expect(t, nodes[1].c, "/ctl/raised-max-bytes/x", "1")
			expect(t, nodes[1].c, "/ctl/link/ctl/recovery/durable", "for 8000h0m0s")
		}

		if s.has(withReasons) {
			require.Contains(t, s.run(nodes[2], "doozer log -commands /new"), ` mv 2 "a move"`)
			s.run(nodes[2], "doozer undo -f /old /new")
			assert.Equal(t, "/old/a\n/old/sub/b\n", s.run(nodes[2], "doozer find | grep -E '^/(old|new)/.*[ab]$'"))
			expect(t, nodes[2].c, "/old/sub/b", "B")
		}
	})
}

// storedMachines returns machines for the nodes of the archive whose format is 0, and a function that starts
// one of them with a program.
func storedMachines(t *testing.T) (m *machines, start func(i int, program string)) {
	s := unpackStored(t, withDataDirs)
	m = newMachines(t, 3)
	m.env, m.programs = storedEnv, make([]string, 3)
	return m, func(i int, program string) {
		m.programs[i] = program
		m.on(i, "-data-dir", filepath.Join(s.dir, fmt.Sprint("n", i)))
	}
}

// The latest release keeps an old format while a member is stopped. A new node on that member's machine
// waits, and its advice works.
func TestStoredFormatHoldsUpNewNode(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	old := released(t)
	m, start := storedMachines(t)
	start(0, old)
	start(1, old)
	first := serving(t, m.procs[0]).dialed(t)
	start(2, "doozerd")
	m.procs[2].logged(t, "If this node has run in that cluster, start it with 1.11.0 first")

	m.off(2)
	start(2, old)
	awaitValue(t, first.c, "/ctl/format", "4")
	m.off(2)
	start(2, "doozerd")
	_, nodes := m.together()
	expect(t, nodes[2].c, "/app/port", "333")
}

// A node of each release recovers a tree of an old format, whichever has the first turn. A founder of the
// latest release keeps the format, so the new node does not join it, and then takes its own turn.
func TestStoredFormatRecoversWithBothReleases(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	old := released(t)
	for name, programs := range map[string][]string{"old first": {old, "doozerd"}, "new first": {"doozerd", old}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, start := storedMachines(t)
			for i, program := range programs {
				start(i, program)
			}
			for i := range programs {
				n := serving(t, m.procs[i]).dialed(t)
				expect(t, n.c, "/ctl/format", "4")
				expect(t, n.c, "/app/port", "333")
			}
		})
	}
}

// A backup's journal is undamaged, and has the history. A node starts from it, and from a snapshot.
func TestStoredBackupRestores(t *testing.T) {
	forStored(t, storedArchives[0], func(t *testing.T, s stored) {
		s.run(nil, "doozer-backup verify -d backup; doozer-backup verify snapshot; doozer-backup restore -d backup -o restored")
		s.checkHistory(nil, "doozer-backup log -d backup")
		hasTouched := slices.ContainsFunc(archive(t, filepath.Join(s.dir, "backup")).Snapshots, func(f journal.Snapshot) bool {
			return require.Value(f.Head())(t).GetTouched() != nil
		})
		assert.Equal(t, s.has(withTouched), hasTouched)

		for _, snapshot := range []string{"restored", "snapshot"} {
			s.checkTree(startNodeOf(t, "doozerd", storedEnv, snapshot, "-restore", filepath.Join(s.dir, snapshot)))
		}
	})
}

// The exports of doozer and of doozer-backup can be imported.
func TestStoredExportsImport(t *testing.T) {
	forStored(t, storedArchives[0], func(t *testing.T, s stored) {
		want := s.files()
		if s.isOf("98bc8ec3") { // Its exports left out files with a TTL.
			delete(want, "/app/flag")
		}
		for export, root := range map[string]string{"export.jsonl": "/app", "backup-export.jsonl": "/"} {
			n := startNodeOf(t, "doozerd", storedEnv, export)
			s.run(n, "doozer import "+export+" "+root)
			s.checkFiles(n, want)
		}
	})
}

// An import with -delete spares the files that the export has excluded.
func TestStoredExclusionsApply(t *testing.T) {
	forStored(t, withMonitor, func(t *testing.T, s stored) {
		n := startNodeOf(t, "doozerd", storedEnv, "exclusions")
		for _, source := range []string{"-trust-lines excluding.jsonl", "excluding"} {
			s.run(n, "doozer put /app/pair/a own; doozer put /app/stale 1; doozer import -f -delete "+source+" /app")
			assert.Equal(t, "/app/pair/a\n/app/port\n", s.run(n, "doozer find | grep -E '^/app/(pair/|stale|port)'"), source)
			expect(t, n.c, "/app/pair/a", "own")
		}
	})
}

// While no node answers, a mirror starts with the first format of a saved copy.
func TestStoredCopyOpens(t *testing.T) {
	t.Parallel()
	s := unpackStored(t, "d319c6ce")
	offline := client.Config{DialContext: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("the cluster is down")
	}}
	saved := client.SavedCopy{File: filepath.Join(s.dir, "saved-copy"), Wait: time.Millisecond}
	m, err := offline.SavedMirror(timed(t), "127.0.0.1:7191", "/app/**", saved)
	assert.Equal(t, nil, err)
	defer m.Close()

	values := make(map[string]string)
	for f := range m.View().All() {
		values[f.Path] = string(f.Value)
	}
	assert.Equal(t, s.files(), values)
}
