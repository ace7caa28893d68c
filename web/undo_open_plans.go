package web

import (
	"slices"
	"sync"
	"time"
)

// A cached undo plan can keep values in memory that the store has dropped, so few plans are cached, and
// not for long. Beyond these limits, the next request computes its plan again.
const (
	maxOpenPlans = 3
	openPlanLife = 30 * time.Second // how long a plan stays cached between two requests
)

// openPlans keeps the plans that clients have received only in part. Otherwise each answer would
// cost as much as the whole plan. The zero value is ready.
type openPlans struct {
	mu   sync.Mutex
	kept []openPlan // the oldest first
}

type openPlan struct {
	*wholePlan
	expiry *time.Timer
}

// keep keeps a plan until it is taken or expires. It can drop the oldest one.
func (o *openPlans) keep(p *wholePlan) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.kept) == maxOpenPlans {
		o.removeAt(0)
	}
	expiry := time.AfterFunc(openPlanLife, func() { o.take(p.query, p.start) })
	o.kept = append(o.kept, openPlan{p, expiry})
}

// take removes the plan to which a cursor belongs, and returns it, or nil.
func (o *openPlans) take(q planQuery, at planCursor) *wholePlan {
	o.mu.Lock()
	defer o.mu.Unlock()
	at.sent = 0
	i := slices.IndexFunc(o.kept, func(p openPlan) bool { return p.query == q && p.start == at })
	if i < 0 {
		return nil
	}
	return o.removeAt(i)
}

func (o *openPlans) removeAt(i int) *wholePlan {
	p := o.kept[i]
	p.expiry.Stop()
	o.kept = slices.Delete(o.kept, i, i+1)
	return p.wholePlan
}
