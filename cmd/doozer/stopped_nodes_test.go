package main

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
)

// These tests run in virtual time. There a node that runs always answers within doozer's timeouts.

// virtualCluster has three members and a spare, in this order. The first is at virtualAddr.
type virtualCluster struct {
	network *memnet.Network
	nodes   []*memcluster.Node
}

func startVirtualCluster(t *testing.T) *virtualCluster {
	members := memcluster.Start(t, 3, peer.Config{Addr: virtualAddr})
	spare := memcluster.StartNode(t, peer.Config{Addr: "10.0.0.4:8046", Attach: []string{virtualAddr}})
	c := &virtualCluster{network: virtual.Network(t), nodes: append(members, spare)}
	time.Sleep(time.Second) // the spare registers
	c.checkQuorum(t, 3)
	return c
}

// run runs doozer at the first node.
func (c *virtualCluster) run(args ...string) (stdout string, o outcome) {
	return outputInNetwork(c.network, args...)
}

// checkQuorum checks that status reports a revision, and the number of members that answer.
func (c *virtualCluster) checkQuorum(t *testing.T, answering int) {
	t.Helper()
	out, o := c.run("status")
	assert.Equal(t, 0, o.Status, o, out)
	assertMatches(t, out, fmt.Sprintf(`^revision \d+; 3 members, %d of them answering; 0 sessions$`, answering))
}

// assertMatches checks text against regular expressions in which ^ and $ match at each line.
func assertMatches(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(text) {
			t.Errorf("no match for %q in:\n%s", pattern, text)
		}
	}
}

const oneAnswers = `^no quorum; 3 members, 1 of them answering; 0 sessions$`

// The member that is left may still have a read lease, and report a revision. But a majority does
// not answer.
func TestStatusWithTwoStopped(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.nodes[1].Process.SetPaused(true)
		c.nodes[2].Process.SetPaused(true)
		out, o := c.run("status")
		assert.Equal(t, 127, o.Status)
		assertMatches(t, out, `^`+c.nodes[0].ID+` .* yes$`, oneAnswers)
		assertMatches(t, o.Stderr, `^doozer: 1 of 3 members answer: .*no quorum$`)

		c.nodes[1].Process.SetPaused(false)
		c.nodes[2].Process.SetPaused(false)
		time.Sleep(time.Second)
		c.checkQuorum(t, 3)
	})
}

func TestStatusWithOneDeadAndOneStopped(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.nodes[1].Kill(t)
		c.checkQuorum(t, 2)

		c.nodes[2].Process.SetPaused(true)
		time.Sleep(2 * subcmd.DefaultTimeouts().Silence)
		out, o := c.run("status")
		assert.Equal(t, 127, o.Status)
		assertMatches(t, o.Stderr, `\Adoozer: down: .* has lost quorum`,
			`^doozer: 1 of 3 members answer: no answer within 2s: no quorum\n\z`)
		assertMatches(t, out, oneAnswers,
			`^`+c.nodes[0].ID+` +\S+ +member +\d+ +\d+ +no +no .* yes$`,
			`^`+c.nodes[2].ID+` .* - .* no: no answer within 2s$`)

		out, o = c.run("members")
		assert.Equal(t, 127, o.Status)
		assertMatches(t, out, `^2 +`+c.nodes[2].ID)
		out, o = c.run("members", "add", "3")
		assert.Equal(t, 127, o.Status)
		assert.Equal(t, "", out)
		assertMatches(t, o.Stderr, `\Adoozer: .*no quorum\n\z`)

		c.nodes[2].Process.SetPaused(false)
		time.Sleep(5 * time.Second)
		c.checkQuorum(t, 2)
	})
}

// Two changes of the members are each allowed alone. Both commands read the slots, and then wait
// for a node that does not answer, so they decide by the same slots.
func TestConcurrentMemberChanges(t *testing.T) {
	for _, verb := range []string{"replace", "remove"} {
		t.Run(verb, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := startVirtualCluster(t)
				if verb == "remove" { // four members with one stopped can lose one more
					_, o := c.run("members", "add", "3")
					assert.Equal(t, 0, o.Status, o)
				}
				c.nodes[2].Process.SetPaused(true)
				defer c.nodes[2].Process.SetPaused(false)
				time.Sleep(time.Second)

				first := make(chan outcome)
				go func() {
					_, o := c.run("members", verb, c.nodes[1].ID)
					first <- o
				}()
				time.Sleep(100 * time.Millisecond)
				_, second := c.run("members", verb, c.nodes[0].ID)
				o := <-first
				assert.Equal(t, 0, o.Status, o)
				assert.Equal(t, subcmd.ExitRefused, second.Status, second)
			})
		})
	}
}

// Of two commands that replace the same slot, the later one changes nothing, and names the slot.
func TestSlotIsReplacedOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.nodes[2].Process.SetPaused(true)
		defer c.nodes[2].Process.SetPaused(false)
		time.Sleep(time.Second)

		first := make(chan outcome)
		go func() {
			_, o := c.run("members", "replace", "1")
			first <- o
		}()
		time.Sleep(100 * time.Millisecond)
		_, second := c.run("members", "replace", "1")
		assert.Equal(t, 0, (<-first).Status)
		assert.Equal(t, 5, second.Status, second)
		assertMatches(t, second.Stderr, `^doozer: members /ctl/cal/1: [^:(]+$`)
	})
}

// One node is enough for the verdict, also at another address than its own.
func TestStatusThroughTunnel(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		var stdout, stderr strings.Builder
		inv := subcmd.NewInvocation(nil, &stdout, &stderr)
		inv.Dial = func(ctx context.Context, _, addr string) (net.Conn, error) {
			if addr != "127.0.0.1:1" {
				return nil, syscall.EHOSTUNREACH
			}
			return c.network.Dial(ctx, virtualAddr)
		}
		status, _ := runArgs(inv, []string{"-a", "127.0.0.1:1", "status"})
		assert.Equal(t, outcome{}, outcome{Status: status, Stderr: stderr.String()})
		assertMatches(t, stdout.String(), `^revision \d+; 3 members, 1 of them answering`)
	})
}
