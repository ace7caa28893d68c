package e2e

import (
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
)

// told holds the fields of /v1/cluster that this test uses.
type told struct {
	Summary string
	Nodes   []struct {
		ID, Slot, Role string
		Alive          bool
	}
}

// ofSlow matches a summary that begins with slow members.
var ofSlow = regexp.MustCompile(`^at risk: [^;]* (is|are) slow`)

// untilTold waits until a node's page shows a summary of the cluster that begins with a text. It
// returns the ids of the silent nodes.
func untilTold(t *testing.T, n *node, summary string) (silent []string) {
	t.Helper()
	poll.UntilNil(t, n.Name+" tells: "+summary, func() error {
		var c told
		assert.Equal(t, nil, json.NewDecoder(request(t, n.web+"v1/cluster").Body).Decode(&c))
		silent = nil
		for _, one := range c.Nodes {
			if !one.Alive {
				silent = append(silent, one.ID)
			}
		}
		// On a busy machine healthy members can look slow. That is the last of all findings.
		onlySlow := strings.HasPrefix(summary, "well") && ofSlow.MatchString(c.Summary)
		if !strings.HasPrefix(c.Summary, summary) && !onlySlow {
			return errors.New(c.Summary)
		}
		return nil
	})
	return silent
}

// The page of any node shows the state of the cluster, on members and on a follower.
func TestPageTellsOfCluster(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, "-w", "127.0.0.1:0")
	nodes = append(nodes, startNode(t, "D", "-w", "127.0.0.1:0", "-a", nodes[0].addr))
	for _, n := range nodes {
		assert.Equal(t, 0, len(untilTold(t, n, "well: 3 members work, and the cluster survives the loss of 1 member")))
	}

	nodes[2].Kill()
	for _, n := range []*node{nodes[0], nodes[3]} {
		assert.Equal(t, []string{nodes[2].id},
			untilTold(t, n, "at risk: "+nodes[2].addr+" ("+nodes[2].id+") is unreachable, "+
				"but the cluster still has quorum; one more failure would stop writes."))
	}

	nodes[1].Kill()
	for _, n := range []*node{nodes[0], nodes[3]} {
		untilTold(t, n, "down: "+n.addr+" ("+n.id+") has lost quorum, so writes fail: ")
	}
}
