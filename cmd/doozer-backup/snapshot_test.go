package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// Of several nodes the one is saved that has the highest revision; nodes of different clusters are
// not held against each other.
func TestSnapshotLocal(t *testing.T) {
	start := func(id string, writes int) string {
		n, addr := mustServe(t)
		n.Do(func() {
			n.Write(ctl.Name, "c")
			n.Write(ctl.ID, id)
			for range writes {
				n.Write("/x", id)
			}
		})
		return addr
	}

	behind, ahead, other := start("OURS", 1), start("OURS", 3), start("OTHER", 5)
	gone, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	for _, c := range []struct {
		addrs  []string
		status int
		says   string
	}{
		{
			[]string{behind, gone, ahead},
			0,
			"^doozer-backup: skipped: .*" + gone + ".*\nrevision 5 of cluster c, OURS, by way of " + ahead +
				": 3 files\n$",
		},
		{[]string{ahead, behind}, 0, "^revision 5 of cluster c, OURS, by way of " + ahead},
		{[]string{other}, 0, "^revision 7 of cluster c, OTHER"},
		{
			[]string{behind, other},
			exitUsage,
			"^doozer-backup: these nodes belong to different clusters: " + behind + ` of "OURS", ` + other +
				` of "OTHER": .*\n$`,
		},
		{
			[]string{gone, gone},
			exitUnreachable,
			"^doozer-backup: no node can be reached: dial .* refused; dial .* refused\n$",
		},
	} {
		uri := "doozer:?ca=" + c.addrs[0]
		for _, a := range c.addrs[1:] {
			uri += "&ca=" + a
		}
		var out, errs bytes.Buffer
		snap := filepath.Join(t.TempDir(), "x.snap")
		status := run(t.Context(), []string{"snapshot", "-local", "-a", uri, "-o", snap}, nil, &out, &errs)
		assert.Equal(t, c.status, status, fmt.Sprint(c.addrs), errs.String())
		assert.T(t, regexp.MustCompile(c.says).MatchString(errs.String()), errs.String(), c.says)
	}
}

// userSecret is the secret of each user of serveWithUsers.
var userSecret = strings.Repeat("x", rights.MinSecret)

// serveWithUsers starts a node with the secrets "write" and "read". rules has the rules of each user.
func serveWithUsers(t *testing.T, rules map[string]string) (n *fakenode.Node, addr string) {
	t.Helper()
	secrets, err := access.New("write", "read")
	assert.Equal(t, nil, err)
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	n, end, err := fakenode.ServeAt(l, server.Config{Store: st, Secrets: secrets})
	assert.Equal(t, nil, err)
	t.Cleanup(end)
	secret, err := rights.NewSecret("1", userSecret)
	assert.Equal(t, nil, err)
	n.Do(func() {
		n.Write(ctl.Name, "c")
		n.Write(ctl.ID, "ID")
		for name, text := range rules {
			n.Write(rights.FilePath(name), secret.String()+"\n"+text)
		}
		assert.Equal(t, 0, len(n.Users().Change(nil, st.View)))
	})
	return n, l.Addr().String()
}

// TestCopiesOfUser checks that snapshot and run save a part of the tree only on request, and that
// verify and status then say so.
func TestCopiesOfUser(t *testing.T) {
	_, addr := serveWithUsers(t, map[string]string{"all": "read /**", "admin": "admin"})
	for _, c := range []struct {
		variable, secret string
		part             bool
	}{
		{secretenv.ROVariable, "read", true},
		{secretenv.RWVariable, "write", false},
		{secretenv.UserVariable, "all:" + userSecret, true},
		{secretenv.UserVariable, "admin:" + userSecret, false},
	} {
		t.Setenv(c.variable, c.secret)
		ends := func(ctx context.Context, want int, args ...string) {
			t.Helper()
			var errs testcluster.Output
			assert.Equal(t, want, run(ctx, args, nil, &errs, &errs), c.secret, args, errs.String())
		}
		ctx, snap, dir := t.Context(), filepath.Join(t.TempDir(), "x.snap"), t.TempDir()
		if !c.part {
			ends(ctx, 0, "snapshot", "-a", addr, "-o", snap)
			ends(ctx, 0, "verify", snap)
			continue
		}

		ends(ctx, 127, "snapshot", "-a", addr, "-o", snap)
		ends(ctx, 0, "snapshot", "-partial", "-a", addr, "-o", snap)
		ends(ctx, exitDamage, "verify", snap)
		ends(ctx, 0, "verify", "-partial", snap)

		ends(ctx, 127, "run", "-a", addr, "-d", dir)
		running, stop := context.WithCancel(ctx)
		var backup sync.WaitGroup
		backup.Go(func() { run(running, []string{"run", "-partial", "-a", addr, "-d", dir}, nil, io.Discard, io.Discard) })
		for run(ctx, []string{"status", "-partial", "-d", dir}, nil, io.Discard, io.Discard) != 0 {
			time.Sleep(20 * time.Millisecond)
		}
		ends(ctx, exitDamage, "status", "-d", dir)
		stop()
		backup.Wait()
		ends(ctx, exitDamage, "verify", "-d", dir)
		ends(ctx, 0, "restore", "-d", dir, "-force", "-o", snap)
		ends(ctx, exitDamage, "verify", snap)

		// More rights do not bring the older files, and the error does not blame the login.
		var said testcluster.Output
		assert.Equal(t, 127, run(ctx, []string{"run", "-a", "doozer:?sk=write&ca=" + addr, "-d", dir}, nil, &said, &said))
		assert.T(t, strings.HasSuffix(said.String(), "add -partial if that is meant\n"), said.String())
	}
}
