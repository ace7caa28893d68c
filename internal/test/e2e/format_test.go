package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

// A cluster is upgraded from the previous release. While one of its nodes is left, names that it
// does not know are refused, and all trees are equal. The first such name after that ends the way
// back: nodes of the previous release are refused then, and both logs say why.
func TestNewNamesAfterUpgrade(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	old := previous(t)
	u := &upgrade{t: t, members: startClusterOf(t, old, nil, 3), load: newLoad(t, time.Millisecond)}
	u.record = record(t, set(t, u.members[0].c, "/begin", client.Missing, "")+1, u.members[0].addr)
	for _, m := range u.members {
		u.add(m)
	}
	const name = "/größe/10.0.0.1:80"
	for i := range u.members {
		_, err := u.members[i].c.Set(timed(t), name, client.Clobber, nil)
		require.ErrorIs(t, err, client.ErrBadPath) // the answer of the previous release
		u.replace(i, "doozerd", fmt.Sprint("new", i))
		if i < 2 {
			refusesName(t, u.members[i], name, u.members[2].addr)
			_, err := u.members[i].c.Set(timed(t), "/large", client.Clobber, make([]byte, store.MaxValue+1))
			require.ErrorIs(t, err, client.ErrOther)
		}
		sameTrees(t, u.members)
	}
	follower := startNodeOf(t, old, nil, "follower", "-a", u.members[0].addr)
	awaitValue(t, u.members[1].c, "/ctl/node/"+follower.id+"/addr", follower.addr) // or it would be refused
	refusesName(t, u.members[1], name, follower.addr)
	sameTrees(t, append(u.members, follower))
	follower.Signal(syscall.SIGTERM)
	assert.Equal(t, 0, follower.status(t, patience))

	large := strings.Repeat("x", store.LargestValue)
	set(t, u.members[1].c, "/large", client.Clobber, large)
	value, _ := get(t, u.members[0].c, "/large")
	assert.T(t, value == large)
	rev := set(t, u.members[2].c, name, client.Missing, "x")
	_, at := get(t, u.members[0].c, name)
	assert.Equal(t, rev, at)
	sameTrees(t, u.members)
	refusesRelease(t, old, u.members[0])
	verify(t, u.load, u.record, u.members...)
}

// A cluster of new nodes shows from its first change who made that, and when. It refuses nodes of
// the previous release, and both logs say why.
func TestNewClusterHasAuthors(t *testing.T) {
	t.Parallel()
	old := previous(t)
	m := newMachines(t, 3)
	for i := range m.procs {
		m.on(i)
	}

	_, nodes := m.together()
	began := time.Now().Add(-time.Second)
	rev := set(t, nodes[0].c, "/a:b", client.Missing, "")
	ev, err := nodes[1].c.Wait(timed(t), "/a:b", rev)
	assert.Equal(t, nil, err)
	assert.Equal(t, "127.0.0.1", ev.Author)
	assert.T(t, ev.Time.After(began), ev.Time)
	refusesRelease(t, old, nodes[0])
}

// The command in the manual makes an upgraded cluster note authors. While a node of the previous
// release is left, the error names that node.
func TestAuthorsAfterUpgrade(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../doc/upgrade.md")
	assert.Equal(t, nil, err)
	line := regexp.MustCompile(`\n    (doozer put /ctl/format \d)\n`).FindSubmatch(page)
	assert.Equal(t, 2, len(line))
	first := startNodeOf(t, previous(t), nil, "old")
	n := startNode(t, "new", "-a", first.addr)
	set(t, n.c, "/ctl/cal/1", client.Missing, "")
	joined(t, n.c, n) // before the old node leaves
	poll.UntilNil(t, "the error names the old node", func() error {
		_, errs, status := shell(t, n.addr, string(line[1]))
		assert.NotEqual(t, 0, status)
		if !strings.Contains(errs, "too old") || !strings.Contains(errs, first.addr) {
			return errors.New(errs)
		}
		return nil
	})

	first.Signal(syscall.SIGTERM)
	assert.Equal(t, 0, first.status(t, patience))
	joined(t, n.c, n)
	author := func(path string) string {
		ev, err := n.c.Wait(timed(t), path, set(t, n.c, path, client.Missing, ""))
		assert.Equal(t, nil, err)
		return ev.Author
	}
	assert.Equal(t, "", author("/before"))

	// A registration with a check leaves out its note, for which the format has no room yet.
	extendLeases(t, n.c)
	works := client.HealthCheck{Run: func(context.Context) error { return nil }}
	r, err := n.c.RegisterChecked(timed(t), "/services/web", "a", []byte("10.0.0.1"), works)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, r.Close(timed(t)))

	prints(t, n.addr, string(line[1]))
	assert.Equal(t, "127.0.0.1", author("/after"))
}

// While a node of the second release is left, a cluster takes users, but no groups: the error names
// that node. The first group after that ends the way back.
func TestGroupsAfterUpgrade(t *testing.T) {
	t.Parallel()
	old, env := released(t, secondRelease), secrets("rw", "")
	first := startNodeOf(t, old, env, "old")
	n := startNodeOf(t, "doozerd", env, "new", "-a", first.addr)
	set(t, n.c, "/ctl/cal/1", client.Missing, "")
	joined(t, n.c, n)
	set(t, n.c, "/ctl/user/one", client.Missing, "read /a")

	for path, text := range map[string]string{"/ctl/user/@web": "read /web/**", "/ctl/user/two": "@web"} {
		poll.UntilNil(t, "the error names the old node", func() error {
			_, err := n.c.Set(timed(t), path, client.Missing, []byte(text))
			if err == nil {
				t.Fatalf("%s was set", path)
			}
			if !strings.Contains(err.Error(), "too old") || !strings.Contains(err.Error(), first.addr) {
				return err
			}
			return nil
		})
		_, err := first.c.Set(timed(t), path, client.Missing, []byte(text))
		require.ErrorIs(t, err, client.ErrOther)
	}

	first.Signal(syscall.SIGTERM)
	assert.Equal(t, 0, first.status(t, patience))
	joined(t, n.c, n)
	value, _ := get(t, n.c, "/ctl/format")
	assert.Equal(t, "1", value)
	set(t, n.c, "/ctl/user/@web", client.Missing, "read /web/**")
	value, _ = get(t, n.c, "/ctl/format")
	assert.Equal(t, "2", value)
	refusesRelease(t, old, n, env...)
}

// refusesRelease checks that a node refuses those of an older release, and that both logs say why.
func refusesRelease(t *testing.T, old string, n *node, env ...string) {
	t.Helper()
	late := startProgram(t, old, env, "late", "-l", "127.0.0.1:0", "-w", "false", "-a", n.addr)
	late.logged(t, "of the peer protocol")
	late.logged(t, "upgrade")
	n.logged(t, "refused a peer")
}

// refusesName checks that a node refuses to set a file, and says which node is too old.
func refusesName(t *testing.T, n *node, path, old string) {
	t.Helper()
	poll.UntilNil(t, "the error names "+old, func() error {
		_, err := n.c.Set(timed(t), path, client.Clobber, nil)
		if err == nil {
			t.Fatalf("%s: %s was set", n.Name, path)
		}
		if !strings.Contains(err.Error(), "too old") || !strings.Contains(err.Error(), old) {
			return err
		}
		return nil
	})
}

// sameTrees checks that all nodes have the same files at a revision.
func sameTrees(t *testing.T, nodes []*node) {
	t.Helper()
	rev := set(t, nodes[0].c, "/compared", client.Clobber, "")
	var want string
	for i, n := range nodes {
		var files strings.Builder
		for f, err := range n.c.Walk(timed(t), "/**", client.At(rev)) {
			assert.Equal(t, nil, err)
			fmt.Fprintf(&files, "%s %d %q\n", f.Path, f.Rev, f.Value)
		}
		if i == 0 {
			want = files.String()
		}
		assert.Equal(t, want, files.String(), n.Name)
	}
}
