package main

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/peer"
)

// These tests run in virtual time. There a node that runs always answers within doozer's timeouts.

// virtualCluster has three members and a spare, in this order. The first is at virtualAddr.
type virtualCluster struct {
	network   *memnet.Network
	processes []*memnet.Process
	ids       []string
}

func startVirtualCluster(t *testing.T) *virtualCluster {
	c := &virtualCluster{network: new(memnet.Network)}
	ctx, cancel := context.WithCancel(t.Context())
	var nodes sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		nodes.Wait()
		time.Sleep(time.Minute) // time ends with the test, and sleeping goroutines have to end before
	})

	for i := range 4 {
		ip := fmt.Sprint("10.0.0.", i+1)
		process := c.network.AddHost(ip).Start()
		started := make(chan peer.Started, 1)
		cfg := peer.Config{
			Addr: ip + ":8046", Log: slog.New(slog.DiscardHandler),
			Ready: func(s peer.Started) { started <- s },
		}
		if i == 0 {
			cfg.Members = 3
		} else {
			cfg.Attach = []string{virtualAddr}
		}
		nodes.Go(func() {
			_ = peer.Run(netenv.With(ctx, process), cfg) // doozer status shows a node that has ended
			close(started)
		})
		c.processes, c.ids = append(c.processes, process), append(c.ids, (<-started).ID)
		time.Sleep(time.Second) // it takes the next slot
	}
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
		c.processes[1].SetPaused(true)
		c.processes[2].SetPaused(true)
		out, o := c.run("status")
		assert.Equal(t, 127, o.Status)
		assertMatches(t, out, `^`+c.ids[0]+` .* yes$`, oneAnswers)
		assertMatches(t, o.Stderr, `^doozer: 1 of 3 members answer: .*no quorum$`)

		c.processes[1].SetPaused(false)
		c.processes[2].SetPaused(false)
		time.Sleep(time.Second)
		c.checkQuorum(t, 3)
	})
}

func TestStatusWithOneDeadAndOneStopped(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.processes[1].Kill()
		c.checkQuorum(t, 2)

		c.processes[2].SetPaused(true)
		time.Sleep(2 * defaultTimeouts().silence)
		out, o := c.run("status")
		assert.Equal(t, 127, o.Status)
		assertMatches(t, o.Stderr, `\Adoozer: down: .* has lost quorum`,
			`^doozer: 1 of 3 members answer: no answer within 2s: no quorum\n\z`)
		assertMatches(t, out, oneAnswers,
			`^`+c.ids[0]+` +\S+ +member +\d+ +\d+ +no +no .* yes$`,
			`^`+c.ids[2]+` .* - .* no: no answer within 2s$`)

		out, o = c.run("members")
		assert.Equal(t, 127, o.Status)
		assertMatches(t, out, `^2 +`+c.ids[2])
		out, o = c.run("members", "add", "3")
		assert.Equal(t, 127, o.Status)
		assert.Equal(t, "", out)
		assertMatches(t, o.Stderr, `\Adoozer: .*no quorum\n\z`)

		c.processes[2].SetPaused(false)
		time.Sleep(5 * time.Second)
		c.checkQuorum(t, 2)
	})
}
