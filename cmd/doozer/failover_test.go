package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
)

const failoverSecret = "the-secret-of-this-cluster"

// failoverCommands returns the commands that begin when their node fails.
func failoverCommands() []string {
	return []string{
		"get /a/x", "stat /a/x", "ls /a", "tree /a", "find /a/*", "walk /a/*", "getdir /a", "rev", "self", "nop",
		"put /e 1", "set /set -1", "add /add", "rm /c", "del /del -1", "touch /d", "deldir -f /b", "txn", "edit /a/x",
		"cp /a /f", "export /a -", "import folder /imported", "template -once folder/x rendered",
		"undo -f /undo", "locks", "sessions", "leader /led", "checkin new 0", "eset /eset 0 old", "user",
		"can web read /a", "exec /a true", "session true", "lock /free true", "lock -n /tried true",
		"elect /open me true", "register /servers/a me true", "diff /a /same", "mv /moves /moved",
		"bench -count 4 -c 2", "wait-durable $REV", "services", "drain -new web/a", "undrain web/back",
		"lock -holders 2 /pool true", "lock -n -holders 2 /tried-pool true", "end-sessions -f web",
	}
}

// surveyCommands returns the commands that turn to each node, also a failed one. They wait for a
// silent node once, since it may only have stalled.
func surveyCommands() []string {
	return []string{"status", "members", "clients", "watchers /a", "log /a/x", "client-file -n refresh client"}
}

// waitingCommands returns the commands that wait at a node when it fails.
func waitingCommands() []string {
	return []string{"wait /news", "watch /news", "lock /held true", "elect /taken me true", "lock -holders 2 /full true"}
}

func TestEachVerbHasFailoverCase(t *testing.T) {
	covered := []string{"completion", "version"} // they ask no node
	for _, command := range slices.Concat(failoverCommands(), waitingCommands(), surveyCommands()) {
		covered = append(covered, strings.Fields(command)[0])
	}
	for _, group := range program(subcmd.NewInvocation(nil, io.Discard, io.Discard)).Groups {
		for _, verb := range group.Verbs {
			assert.T(t, slices.Contains(covered, verb.Name), verb.Name, "has no line in failoverCommands")
		}
	}
}

// slowestSet is what a failure may cost "doozer set" with all addresses, including its dial.
const slowestSet = 260 * time.Millisecond

// A clusterRoute is how doozer reaches the nodes, and how long a failure may delay it: "doozer set",
// any other command, which may make several late calls, and one that waits.
type clusterRoute struct {
	set, call, wait time.Duration
	// connect returns the addresses of a new process, and where its dials arrive; "" is nowhere.
	connect func(*virtualCluster) (addrs string, redirect func(addr string) string)
}

// withAllAddrs swaps the first node with the one that doozer happens to dial first.
func (c *virtualCluster) withAllAddrs() (string, func(string) string) {
	var first sync.Once
	var swapped map[string]string
	return c.nodes[0].Addr + "," + c.nodes[1].Addr + "," + c.nodes[2].Addr, func(addr string) string {
		first.Do(func() { swapped = map[string]string{addr: c.nodes[0].Addr, c.nodes[0].Addr: addr} })
		return cmp.Or(swapped[addr], addr)
	}
}

// behindBalancer reaches only a load balancer, whose first two connections go to the first node.
func (c *virtualCluster) behindBalancer() (string, func(string) string) {
	var dials atomic.Int32
	return virtualAddr, func(addr string) string {
		if addr != virtualAddr {
			return ""
		}
		return c.nodes[max(int(dials.Add(1))-2, 0)%len(c.nodes)].Addr
	}
}

// goneReader is an output that ends a watch at its first change.
type goneReader struct{}

func (goneReader) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

// succeedsWithin runs a command, and checks its status and its time.
func (c *virtualCluster) succeedsWithin(t *testing.T, limit time.Duration, r clusterRoute, command string) {
	var stderr testcluster.Output
	addrs, redirect := r.connect(c)
	stdout := io.Discard
	if strings.HasPrefix(command, "watch ") {
		stdout = goneReader{}
	}
	inv := subcmd.NewInvocation(strings.NewReader("set /txn 0 1\n"), stdout, &stderr)
	inv.Life = t.Context()
	inv.Dial = func(ctx context.Context, _, addr string) (net.Conn, error) {
		if addr = redirect(addr); addr == "" {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return c.network.Dial(ctx, addr)
	}

	begun := time.Now()
	status, _ := runArgs(inv, append([]string{"-a", addrs}, strings.Fields(command)...))
	isDone := status == 0 && stdout == io.Discard || strings.Contains(stderr.String(), io.ErrClosedPipe.Error())
	if took := time.Since(begun); !isDone || took > limit {
		t.Errorf("%s: status %d after %v: %s", command, status, took, stderr.String())
	}
}

// firstNodeFailures returns the failures of the benchmark "failover".
func firstNodeFailures() map[string]func(*testing.T, *virtualCluster) {
	cutOff := func(c *virtualCluster, bothWays bool) {
		for _, other := range c.nodes[1:] {
			c.network.Cut(other.Process.Host(), c.nodes[0].Process.Host())
			if bothWays {
				c.network.Cut(c.nodes[0].Process.Host(), other.Process.Host())
			}
		}
	}
	return map[string]func(*testing.T, *virtualCluster){
		"killed":          func(t *testing.T, c *virtualCluster) { c.nodes[0].Crash(t) },
		"frozen":          func(_ *testing.T, c *virtualCluster) { c.nodes[0].Process.SetPaused(true) },
		"dropped":         func(t *testing.T, c *virtualCluster) { c.nodes[0].Crash(t); c.nodes[0].Process.Host().PowerOff() },
		"hears no member": func(_ *testing.T, c *virtualCluster) { cutOff(c, false) },
		"cut off":         func(_ *testing.T, c *virtualCluster) { cutOff(c, true) },
	}
}

func TestCommandsPassFailedNode(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Chdir(t.TempDir())
	t.Setenv("DOOZER_RWSECRET", failoverSecret)
	t.Setenv("VISUAL", "true")
	assert.Equal(t, nil, os.Mkdir("folder", 0o700))
	assert.Equal(t, nil, os.WriteFile("folder/x", []byte("text"), 0o600))

	for way, r := range map[string]clusterRoute{
		"all addresses": {slowestSet, 3 * slowestSet, 4 * time.Second, (*virtualCluster).withAllAddrs},
		"balancer":      {3 * slowestSet, 6 * slowestSet, 6 * time.Second, (*virtualCluster).behindBalancer},
	} {
		for name, fail := range firstNodeFailures() {
			t.Run(way+"/"+name, func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) { runCommandsInFailure(t, r, fail) })
			})
		}
	}
}

func runCommandsInFailure(t *testing.T, r clusterRoute, fail func(*testing.T, *virtualCluster)) {
	secrets, err := access.New(failoverSecret, "")
	assert.Equal(t, nil, err)
	c := &virtualCluster{virtual.Network(t), memcluster.Start(t, 3, peer.Config{Addr: "10.0.1.1:8046", Secrets: secrets})}
	defer c.network.Reconnect()
	defer c.nodes[0].Process.SetPaused(false)
	saved, endWaits := c.prepareCommands(t)
	addrs, _ := r.connect(c)
	file := clientfile.File{Nodes: strings.Split(addrs, ","), Secret: failoverSecret}
	assert.Equal(t, nil, os.WriteFile("client", []byte(file.Text()), 0o600))

	var running sync.WaitGroup
	defer running.Wait()
	for _, command := range waitingCommands() {
		running.Go(func() { c.succeedsWithin(t, time.Second+r.wait, r, command) })
	}
	time.Sleep(time.Second)

	fail(t, c)
	for _, command := range failoverCommands() {
		limit := r.call
		if strings.HasPrefix(command, "set ") {
			limit = r.set
		}
		running.Go(func() { c.succeedsWithin(t, limit, r, strings.ReplaceAll(command, "$REV", fmt.Sprint(saved))) })
	}
	for _, command := range surveyCommands() {
		limit := r.call + subcmd.DefaultTimeouts().Node
		running.Go(func() { c.succeedsWithin(t, limit, r, command) })
	}
	endWaits()
}

// prepareCommands writes the files and takes the locks that the commands need, at a healthy node.
// saved is a revision that a backup has reported.
func (c *virtualCluster) prepareCommands(t *testing.T) (saved int64, endWaits func()) {
	ctx := t.Context()
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return c.network.Dial(ctx, addr) }
	other, err := client.Config{Pinned: true, Secret: failoverSecret, DialContext: dial}.Dial(ctx, c.nodes[1].Addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { other.Close() })
	set := func(path, value string) int64 {
		rev, err := other.Set(ctx, path, client.Clobber, []byte(value))
		assert.Equal(t, nil, err)
		return rev
	}
	for _, path := range []string{"/a/x", "/b/x", "/c", "/d", "/del", "/undo", "/same/x", "/moves"} {
		set(path, "1")
	}
	set(ctl.Drained+"/services/web/back", "")
	for _, id := range []string{"a", "b", "back"} {
		_, err := other.Register(ctx, "/services/web", id, nil)
		assert.Equal(t, nil, err)
	}
	saved = set(rights.FilePath("web"), "read /**")
	set(ctl.Backups+"/a", fmt.Sprint(saved))
	assert.Equal(t, nil, other.Checkin(ctx, "old", client.Missing))

	session, err := other.NewSession(ctx)
	assert.Equal(t, nil, err)
	lock := func(path string) *client.Lock {
		l, err := session.Lock(ctx, path)
		assert.Equal(t, nil, err)
		return l
	}
	lock("/led")
	held, taken := lock("/held"), lock("/taken")
	var shared *client.Lock
	for range 2 {
		shared, err = session.Semaphore(ctx, "/full", 2)
		assert.Equal(t, nil, err)
	}
	return saved, func() {
		set("/news", "1")
		assert.Equal(t, nil, errors.Join(held.Unlock(ctx), taken.Unlock(ctx), shared.Unlock(ctx)))
	}
}
