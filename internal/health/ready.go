package health

import (
	"cmp"
	"fmt"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/proto"
)

// This file decides whether a load balancer should send clients to a node. Readiness is about one
// node and for programs, while the verdict is about the cluster and for people.

// Check is one of the checks that /readyz makes.
type Check struct {
	Name    string
	Why     string // why it fails; empty if it passes
	Warning bool   // If true, a failure of this check leaves the node ready.
}

func (c Check) fails() bool { return c.Why != "" && !c.Warning }

// Readiness returns the checks that decide whether a node is ready. It always lists "loop", "quorum" and
// "lag", and the other checks only if they fail or warn. A cluster with a failed journal works, so a
// problem of this node's journal is only a warning, once that journal has saved something since the
// start. In the durable mode the cluster needs a majority of the journals to answer writes.
//
// An expired certificate fails no check, although the verdict reports it. Open connections still
// work, and a checker that verifies certificates takes the node out by itself. The kubelet verifies
// none, and a cluster's certificates usually expire together. It would then mark all pods unready:
// clients would get "connection refused" from the Service instead of an error that names the
// certificate, and a rolling update with the new one would stall.
func Readiness(st *proto.Status) []Check {
	quorum, lag := "", describeLag(st, NewestRev(st))
	if n := Responsive(st); n < st.Quorum {
		quorum = fmt.Sprintf("%d of %d members are heard, and it takes %d", n, len(st.Members), st.Quorum)
	}
	checks := []Check{{Name: "loop"}, {Name: "quorum", Why: quorum}, {Name: "lag", Why: lag}}

	recovery := recoveryOf(st)
	fail := func(name, why string) { checks = append(checks, Check{Name: name, Why: why}) }
	if st.Joining && !st.Leaving {
		fail("membership", "it is about to become a member")
	}
	if recovery.Closed != "" {
		fail("recovery", recovery.Closed)
	}
	if st.Leaving {
		fail("leaving", "it hands over to others, and ends")
	}
	if recovery.Mode == proto.ModeDurable && status.IsLate(recovery.BehindMS) {
		fail("journals", "writes wait until they are on disk at a majority of the members")
	}
	if why := status.WhyUnsaved(recovery); why != "" {
		fail("journal of this node", why)
	} else if own := recovery.Own; own != nil && own.Problem != "" {
		checks = append(checks, Check{Name: "journal of this node", Why: own.Problem, Warning: true})
	}
	return checks
}

// EtcdCheck returns the check of the port for etcd's clients. A node without that port fails it.
func EtcdCheck(st *proto.EtcdStatus) Check {
	c := Check{Name: "etcd"}
	switch {
	case st == nil:
		c.Why = "the node runs without -etcd"
	case !st.Serves:
		c.Why = cmp.Or(st.Problem, "doozer-etcd starts")
	}
	return c
}

// NewestRev returns the highest revision that any node is known to have applied.
func NewestRev(st *proto.Status) int64 {
	newest := st.Applied
	for _, m := range st.Members {
		newest = max(newest, m.Applied)
	}
	return newest
}
