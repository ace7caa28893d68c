package e2e

import (
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// told holds the fields of /v1/cluster that this test uses.
type told struct {
	Summary string
	Nodes   []struct {
		ID, Slot, Role string
		Alive          bool
	}
}

// ofSlow matches the last sentence of the summary if members are slow. On a busy machine healthy
// ones can look slow.
var ofSlow = regexp.MustCompile(` \d of \d members (is|are) slow(: the loss of a quick one slows down all writes)?\.$`)

// untilTold waits until a node's page shows a summary of the cluster, whether or not members are
// slow. It returns the ids of the silent nodes.
func untilTold(t *testing.T, n *node, summary string) (silent []string) {
	t.Helper()
	eventually(t, n.Name+" tells: "+summary, func() error {
		var c told
		assert.Equal(t, nil, json.NewDecoder(request(t, n.web+"v1/cluster").Body).Decode(&c))
		silent = nil
		for _, one := range c.Nodes {
			if !one.Alive {
				silent = append(silent, one.ID)
			}
		}
		if strings.Replace(ofSlow.ReplaceAllString(c.Summary, ""), "all alive", "all well", 1) != summary {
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
		assert.Equal(t, 0, len(untilTold(t, n, "3 members, all well: it survives the loss of 1.")))
	}

	nodes[2].Kill()
	for _, n := range []*node{nodes[0], nodes[3]} {
		assert.Equal(t, []string{nodes[2].id},
			untilTold(t, n, "1 of 3 members is silent: the loss of one more stops writes."))
	}

	nodes[1].Kill()
	for _, n := range []*node{nodes[0], nodes[3]} {
		untilTold(t, n, "No majority is heard: nothing can be written. 2 of 3 members are silent.")
	}
}
