package e2e

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// slowPlaces are where operators see slow members. Each regular expression finds their addresses.
var slowPlaces = map[string]*regexp.Regexp{
	"doozer status":  regexp.MustCompile(`slow: (\S+), which answers in [0-9.]+[mµ]?s`),
	"doozer members": regexp.MustCompile(`(\S+) +yes +yes \(slow: [0-9.]+[mµ]?s\)`),
	"metrics":        regexp.MustCompile(`doozerd_member_slow\{addr="(\S+)",id="\w+"\} 1\n`),
	"v1/cluster":     regexp.MustCompile(`"addr": ?"([^"]+)"[^{}]*"slow": ?true`),
}

// seesSlow returns an error unless a place that a node serves says whether a member is slow. On a
// busy machine others can look slow, too, and the verdicts change from moment to moment.
func seesSlow(t *testing.T, n *node, place, addr string, slow bool) error {
	t.Helper()
	var text string
	if place == "metrics" || place == "v1/cluster" {
		body, err := io.ReadAll(request(t, n.web+place).Body)
		assert.Equal(t, nil, err)
		text = string(body)
	} else {
		out, errs, status := shell(t, n.addr, place)
		if status != 0 || errs != "" { // it gives each node 2 s
			return fmt.Errorf("%s: status %d: %s", place, status, errs)
		}
		text = out
	}

	found := []string{}
	for _, match := range slowPlaces[place].FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}

	if place == "v1/cluster" && slow && !strings.Contains(text, " slow") { // as in "1 of 3 members is slow"
		return fmt.Errorf("the summary names no slow member:\n%s", text)
	}
	if slices.Contains(found, addr) != slow {
		return fmt.Errorf("%s names %v, and %s is slow: %t:\n%s", place, found, addr, slow, text)
	}
	return nil
}

// All places name a slow member soon, whichever node they ask, and stop when it is quick again.
func TestSlowMemberShows(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, "-w", "127.0.0.1:0")
	follower := startNode(t, "D", "-w", "127.0.0.1:0", "-a", nodes[0].addr)
	quick, slow := []*node{nodes[0], nodes[1], follower}, nodes[2]
	slowness := testcluster.Slowness{Stopped: 27 * time.Millisecond, Running: 3 * time.Millisecond}
	end, since := slow.SlowDown(slowness), time.Now()
	defer func() { end() }()

	// A member is slow only in comparison, and a busy machine delays the others, too. After
	// longer stops it counts as silent instead, so the lengths take turns.
	varySlowness := func() {
		if time.Since(since) > 5*time.Second {
			end()
			if slowness.Stopped *= 2; slowness.Stopped > 110*time.Millisecond {
				slowness.Stopped = 27 * time.Millisecond
			}
			end, since = slow.SlowDown(slowness), time.Now()
		}
	}

	for _, n := range quick {
		for place := range slowPlaces {
			eventually(t, n.Name+" names the slow member", func() error {
				err := seesSlow(t, n, place, slow.addr, true)
				if err != nil {
					varySlowness()
				}
				return err
			})
		}
		n.logged(t, "a member is slow")
		untilTold(t, n, "3 members, all well: it survives the loss of 1.")
	}

	end()
	for _, n := range nodes {
		for place := range slowPlaces {
			eventually(t, n.Name+" no longer names the member", func() error {
				return seesSlow(t, n, place, slow.addr, false)
			})
		}
	}
	quick[0].logged(t, "a slow member is quick again")
}
