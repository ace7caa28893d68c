package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// drainModel maps the reason of each drain of one instance to its end. The drain by name has the reason
// "cache", and that of the host "kernel".
type drainModel map[string]time.Time

// apply returns the reasons of the drains that a command ends.
func (m drainModel) apply(command string, ttl time.Duration) (ended []string) {
	end := time.Now().Add(ttl)
	if ttl == 0 {
		end = end.AddDate(100, 0, 0)
	}
	_, isNamed := m["cache"]
	_, isAtHost := m["kernel"]
	switch {
	case command == "drain name":
		m["cache"] = end
	case command == "drain host":
		m["kernel"] = end
	case command == "undrain name" && isNamed:
		ended = []string{"cache"}
	case command == "undrain host" && isAtHost:
		ended = []string{"kernel"}
	}
	for _, reason := range ended {
		delete(m, reason)
	}
	return ended
}

// ordersOf returns all permutations of some words.
func ordersOf(words ...string) (all [][]string) {
	if len(words) == 1 {
		return [][]string{words}
	}
	for i, first := range words {
		for _, rest := range ordersOf(slices.Concat(words[:i], words[i+1:])...) {
			all = append(all, append([]string{first}, rest...))
		}
	}
	return all
}

// expectDrains compares an instance with its model.
func (c *virtualCluster) expectDrains(t *testing.T, name string, m drainModel, story any) {
	t.Helper()
	maps.DeleteFunc(m, func(_ string, end time.Time) bool { return end.Before(time.Now()) })
	var row struct {
		Listed bool
		Mark   struct {
			Drains []struct {
				Reason string
				Left   *int64 `json:"time_left_ms"`
			}
		}
	}
	out, _ := c.run("services", "-o", "json", name)
	assert.Equal(t, nil, json.Unmarshal([]byte(out), &row), out)
	assert.Equal(t, len(m) == 0, row.Listed, story, out)
	assert.Equal(t, len(m), len(row.Mark.Drains), story, out)
	for _, d := range row.Mark.Drains {
		end, isKnown := m[d.Reason]
		assert.T(t, isKnown, story, out)
		assert.Equal(t, time.Until(end) > time.Hour, d.Left == nil, story, out)
		if d.Left != nil {
			assert.T(t, (time.Duration(*d.Left)*time.Millisecond-time.Until(end)).Abs() < 5*time.Second, story, out)
		}
	}
}

// Each order has its own instance and host. All take each step together, and time passes between the
// steps, so that drains also expire in each position.
func TestAllOrdersOfDrainsAndUndrains(t *testing.T) {
	const pause, short, long = 20 * time.Second, 30 * time.Second, 50 * time.Second
	for _, ttls := range [][2]time.Duration{{0, 0}, {short, 0}, {0, short}, {short, long}, {long, short}} {
		t.Run(fmt.Sprint(ttls), func(t *testing.T) {
			if testing.Short() && ttls != [2]time.Duration{short, 0} {
				t.Skip("takes seconds")
			}
			inDatedVirtualTime(t, func(t *testing.T) {
				c := startVirtualCluster(t)
				orders := ordersOf("drain name", "drain host", "undrain name", "undrain host")
				models := make([]drainModel, len(orders))
				for i := range orders {
					c.registerAll(t, fmt.Sprintf("web/%d h%d:80", i, i))
					models[i] = drainModel{}
				}
				for step := range 7 {
					next := time.After(pause)
					inParallel(len(orders), func(i int) {
						name := fmt.Sprint("web/", i)
						c.expectDrains(t, name, models[i], orders[i][:min(step, 4)])
						if step < 4 {
							c.stepDrains(t, i, orders[i][step], ttls, models[i])
							c.expectDrains(t, name, models[i], orders[i][:step+1])
						}
					})
					<-next
				}
			})
		})
	}
}

// inParallel calls f with 0 to n-1 at the same time, and waits for all calls.
func inParallel(n int, f func(int)) {
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { f(i) })
	}
	calls.Wait()
}

// stepDrains runs a command for instance i and for its model. ttls are those of the drains by name and with
// the host. An undrain has to name the drains that it ends, and those that remain.
func (c *virtualCluster) stepDrains(t *testing.T, i int, command string, ttls [2]time.Duration, m drainModel) {
	t.Helper()
	verb, kind, _ := strings.Cut(command, " ")
	target, reason, ttl := fmt.Sprint("web/", i), "cache", ttls[0]
	if kind == "host" {
		target, reason, ttl = fmt.Sprint("-host h", i), "kernel", ttls[1]
	}
	ended := m.apply(command, ttl)
	if verb == "drain" {
		if ttl > 0 {
			target = fmt.Sprint("-ttl ", ttl, " ", target)
		}
		c.expect(t, 0, "drain -f -m "+reason+" "+target, " is drained$")
		return
	}

	var said []string
	for _, reason := range ended {
		said = append(said, "has ended [^:]*: "+reason+` \(by `)
	}
	for reason := range m {
		said = append(said, "stays drained by [^:]*: "+reason+` \(by `)
	}
	status := 0
	if len(ended) == 0 && len(m) > 0 && !strings.HasPrefix(target, "-host") {
		status = 5
	}
	c.expect(t, status, "undrain "+target, said...)
}
