package health

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/proto"
)

// linksWithin limits the wait for links, so that a broken link cannot keep a node unready forever. It is
// twice the time for which Kubernetes' DNS usually caches an address.
const linksWithin = time.Minute

// FirstLinks keeps a starting node unready until it has links to all live members, but for at most
// linksWithin after Readiness has first passed. Two pods that were just replaced cannot reach each other
// while DNS has their old addresses. If the third one stopped then, the cluster would lose quorum.
//
// Once the check has passed at a ready node it never fails, or each new pod would make the previous one
// unready. The zero value is ready for use by any goroutine.
type FirstLinks struct {
	mu     sync.Mutex
	since  time.Time // when the other checks first passed
	passed bool
}

// Check returns the result of the readiness check "links" for the node's status at the time now.
func (l *FirstLinks) Check(st *proto.Status, now time.Time) Check {
	l.mu.Lock()
	defer l.mu.Unlock()
	missing := unheardLiveMembers(st)
	if !slices.ContainsFunc(Readiness(st), Check.fails) {
		if l.since.IsZero() {
			l.since = now
		}
		l.passed = l.passed || len(missing) == 0 || now.Sub(l.since) >= linksWithin
	}
	if l.passed || len(missing) == 0 {
		return Check{Name: "links"}
	}
	return Check{Name: "links", Why: "it has no link yet to " + strings.Join(missing, ", ")}
}

// unheardLiveMembers returns the ids of the members that another one hears, and this node does not.
func unheardLiveMembers(st *proto.Status) (ids []string) {
	for _, heard := range st.Hears {
		for _, id := range heard {
			if _, ok := st.Hears[id]; !ok && id != st.ID {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
