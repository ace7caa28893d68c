package main

import (
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// At any moment the tool can be killed, or asked to end. Then all revisions that it has reported
// are on disk, with the right tree.
func TestMemberKills(t *testing.T) {
	kills := 12
	if testing.Short() {
		kills = 4
	}

	dir := t.TempDir()
	id, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	n := fakenode.StartMember(t, "", id, 1000, fakenode.ClusterFiles("A", "", "A"))
	defer n.End()

	var stop atomic.Bool
	written := make(chan struct{})
	go func() {
		defer close(written)
		for i := 0; !stop.Load(); i++ {
			n.Do(func() { n.Write(fmt.Sprintf("/d/%d", i%50), fmt.Sprintf("%0100d", i)) })
			time.Sleep(time.Duration(i%3) * 100 * time.Microsecond)
		}
	}()

	random := modeltest.Rand(t)
	for i := range kills {
		before := savedRev(n, id)
		cmd := exec.Command("doozer-backup", "run", "-member", "-d", dir, "-a", n.Addr, "-segment", "100kB",
			"-snapshot-size", "200kB")
		cmd.Stderr = os.Stderr
		assert.Equal(t, nil, cmd.Start())
		for late := time.Now().Add(awaitLimit); savedRev(n, id) == before; time.Sleep(time.Millisecond) {
			assert.T(t, time.Now().Before(late), "no report")
		}

		time.Sleep(random.Duration(1500 * time.Millisecond))
		sig := syscall.SIGKILL
		if i%4 == 3 {
			sig = syscall.SIGTERM
		}

		asked := n.Store.View().Applied()
		assert.Equal(t, nil, cmd.Process.Signal(sig))
		err := cmd.Wait()
		assert.T(t, sig == syscall.SIGKILL || err == nil, err)
		saved := savedRev(n, id)
		assert.T(t, sig == syscall.SIGKILL || saved >= asked, saved, asked)
		l, err := journal.LoadLatest(dir)
		assert.Equal(t, nil, err)
		assert.T(t, l.Head.Rev >= saved, l.Head.Rev, saved)
		assert.Equal(t, treeAt(t, n.Store, l.Head.Rev), treeFiles(l))
	}
	stop.Store(true)
	<-written
}

// savedRev returns the revision that a journal has reported.
func savedRev(n *fakenode.Member, id string) (rev int64) {
	text, _ := n.Store.View().Get(ctl.Saved + "/" + id)
	fmt.Sscan(string(text), &rev) // 0 before the first report
	return rev
}

// treeAt returns the files of a revision, with their revisions and values.
func treeAt(t *testing.T, st *store.Store, rev int64) map[string]string {
	t.Helper()
	v, err := st.At(rev)
	assert.Equal(t, nil, err)
	files := make(map[string]string)
	v.Files(func(path string, value []byte, rev int64) bool {
		files[path] = fmt.Sprint(rev, " ", string(value))
		return true
	})
	return files
}

func treeFiles(l *journal.Latest) map[string]string {
	files := make(map[string]string)
	for f := range l.Files() {
		files[f.Path] = fmt.Sprint(f.Rev, " ", string(f.Value))
	}
	return files
}
