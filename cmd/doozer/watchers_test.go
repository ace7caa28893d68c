package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/peer"
)

// followChecked opens a mirror whose check takes a second for the value "slow", and rejects the value "bad".
func (c *virtualCluster) followChecked(t *testing.T, glob string) *client.CheckedMirror[string] {
	check := func(_ context.Context, v *client.View) (values string, _ error) {
		for f := range v.All() {
			values += string(f.Value)
		}
		if strings.Contains(values, "slow") {
			time.Sleep(time.Second)
		}
		if strings.Contains(values, "bad") {
			return "", errors.New("no \x1b[31mgood")
		}
		return values, nil
	}
	m, err := client.NewCheckedMirror(t.Context(), c.dialServer(t), glob, check)
	assert.Equal(t, nil, err)
	return m
}

// Each verb waits, names a rejection, and prints an undo that works. Typed twice, it still reports the rejection.
func TestWaitOfEachVerb(t *testing.T) {
	t.Chdir(t.TempDir())
	assert.Equal(t, nil, errors.Join(os.Mkdir("bad", 0o700), os.WriteFile("bad/x", []byte("bad"), 0o600)))
	lines := []string{
		"put /app/x bad", "import -f bad /app", "import -f -delete bad /app", "cp -f /bad /app", "cp -f -delete /bad /app",
		"cp -f /bad/x /app/x", "undo -f -r $REV /app", "undo -f -change $CHANGE",
	}
	eachInVirtualTime(t, lines, func(t *testing.T, args []string) {
		c := startVirtualCluster(t)
		c.expect(t, 0, "put /bad/x bad")
		rev, _ := c.run("put", "/app/x", "bad")
		change, _ := c.run("put", "/app/x", "good")
		m := c.followChecked(t, "/app/**")
		c.followChecked(t, "/app/other") // its file does not change
		line := strings.NewReplacer("$REV", rev, "$CHANGE", change).Replace(strings.Join(args, " ")) + " -wait"

		_, o := c.run(strings.Fields(line)...)
		assert.Equal(t, subcmd.ExitRejected, o.Status, o)
		assertMatches(t, o.Stderr, `^1 +\S+\[\d+\] .* /app/\*\* +tcp +rejected +\d+ +\d+s +".*no \\x1b\[31mgood"$`,
			`^doozer: the files are written, but the only mirror rejects revision \d+$`)
		assert.Equal(t, 1, strings.Count(o.Stderr, "to take this back"), o)
		c.expect(t, subcmd.ExitRejected, line, "this command has changed no value; .* log -commands /app")

		undo := regexp.MustCompile(`to take this back: doozer -a ` + virtualAddr + ` (undo -f -wait .*)`).FindStringSubmatch(o.Stderr)
		assert.T(t, undo != nil, o)
		_, o = c.run(strings.Fields(undo[1])...)
		assert.Equal(t, 0, o.Status, o)
		assertMatches(t, o.Stderr, "the only mirror runs revision")
		assert.Equal(t, 1, strings.Count(o.Stderr, "to take this back"), o)
		assert.T(t, m.Value() == "good" && m.Problem() == nil, m.Value(), m.Problem())
	})
}

// A command that fails after some writes does not wait, and still prints their undo.
func TestWaitAfterPartialWrite(t *testing.T) {
	t.Chdir(t.TempDir())
	assert.Equal(t, nil, os.Mkdir("many", 0o700))
	for i := range 600 { // more than one transaction takes
		assert.Equal(t, nil, os.WriteFile(fmt.Sprintf("many/%03d", i), make([]byte, 100), 0o600))
	}
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.expect(t, 0, "put /ctl/quota/app 50000")
		_, o := c.run("import", "-wait", "many", "/app")
		assert.T(t, o.Status != 0 && !strings.Contains(o.Stderr, "nobody follows"), o)
		assert.Equal(t, 1, strings.Count(o.Stderr, "to take this back"), o)
	})
}

func TestWaitCountsMirrors(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.expect(t, 0, "put /app/x good")
		c.followChecked(t, "/app/**")
		m, err := c.dialServer(t).Mirror(t.Context(), "/app/**") // it has no check, so it is never slow
		assert.Equal(t, nil, err)
		defer m.Close()
		c.expect(t, 0, "put -wait /app/x fine", "doozer: 2 of 2 mirrors run revision")
		c.expect(t, subcmd.ExitRejected, "put -wait /app/x bad", "but 1 of 2 mirrors rejects revision")
		c.expect(t, subcmd.ExitBehind, "put -wait -t 300ms /app/x slow", "but only 1 of 2 mirrors runs revision")
	})
}

func TestOutcomesOfWait(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.expect(t, subcmd.ExitUnconfirmed, "put -wait /app/x 1", `^\d+$`, "the files are written, but nobody follows /app/x$")
		c.expect(t, 0, "watchers /app/", "nobody follows /app$")
		m := c.followChecked(t, "/app/**")
		c.expect(t, 0, "put -wait /app/x slow", "waiting: the only mirror does not run", "^doozer: the only mirror runs")
		assert.Equal(t, "slow", m.Value())
		c.expect(t, subcmd.ExitBehind, "put -wait -t 300ms /app/x slow!", " behind ", "to take this back",
			`written, but the only mirror does not run revision \d+ after 300ms$`)
		c.expect(t, 0, "watchers -wait /app", `^1 .* current `)
		c.expect(t, 0, "put -wait -o json /app/x 2", `^{"path":"/app/x",`, `^{"rev":\d+,"outcome":"confirmed",`)
		c.expect(t, 0, "cp -wait -dry-run /app /nowhere")

		w, err := c.dialServer(t).Watch(t.Context(), "/app/x", 0)
		assert.Equal(t, nil, err)
		time.Sleep(time.Second)
		c.expect(t, subcmd.ExitUnconfirmed, "put -wait /app/x 3", ` /app/x +tcp +- +- +- +-$`,
			`1 watch cannot confirm \(the only mirror runs`)
		w.Close()

		time.AfterFunc(600*time.Millisecond, m.Close)
		c.expect(t, subcmd.ExitUnconfirmed, "put -wait /app/x slow", " gone ", "1 mirror has vanished")

		c.expect(t, cli.ExitUsage, "watchers -r 999999999999999 /app", "is only at revision")
		c.expect(t, 6, "watchers /app/**", "name a file or a directory, such as /app$")
		c.nodes[2].Crash(t)
		c.expect(t, 0, "watchers /app", "the watchers of "+c.nodes[2].Addr+" are missing")
	})
}

// A restarted node does not know which mirrors have lost it, so a wait gives them time to return.
func TestWaitAfterARestart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.expect(t, 0, "put /app/x old")
		lost := c.nodes[1]
		var isCut atomic.Bool
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
			if isCut.Load() || addr != lost.Addr {
				return nil, errors.New("no route")
			}
			return c.network.Dial(ctx, addr)
		}
		cfg := client.Config{DialContext: dial, MaxBackoff: 100 * time.Millisecond}
		program, err := cfg.Dial(t.Context(), lost.Addr)
		assert.Equal(t, nil, err)
		defer program.Close()
		_, err = program.Mirror(t.Context(), "/app/**")
		assert.Equal(t, nil, err)

		isCut.Store(true)
		lost.Crash(t)
		memcluster.StartNode(t, peer.Config{Addr: lost.Addr, Attach: []string{virtualAddr}})
		time.AfterFunc(time.Second, func() { isCut.Store(false) })
		c.expect(t, 0, "put -wait /app/x new", "^doozer: the only mirror runs")
	})
}

func TestInterruptedWaitSaysThatTheWriteHappened(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.followChecked(t, "/app/**")
		life, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(800*time.Millisecond, interrupt)
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return c.network.Dial(ctx, addr) }
		_, o := outputAt(life, dial, "put", "-wait", "/app/x", "slow")
		assert.Equal(t, cli.ExitInterrupted, o.Status, o)
		assertMatches(t, o.Stderr, "to take this back", "^doozer: the files are written, but the wait was interrupted$")
		time.Sleep(time.Second)
	})
}

func TestPreviewsCountFollowers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		for _, path := range []string{"/new/y", "/app/y", "/app/x"} {
			c.expect(t, 0, "put "+path+" 1")
		}
		c.followChecked(t, "/app/x")
		const count = "1 program follows the files that would disappear: see doozer watchers /app"
		for _, line := range []string{"mv -dry-run /app /moved", "cp -dry-run -f -delete /new /app", "undo -dry-run /app/x"} {
			c.expect(t, 0, line, count)
		}
		_, o := c.run("mv", "-dry-run", "/app/y", "/moved")
		assert.T(t, !strings.Contains(o.Stderr, "follows"), o)
		c.nodes[2].Crash(t)
		c.expect(t, 0, "mv -dry-run /app /moved", "at least "+count)
	})
}
