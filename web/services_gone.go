package web

import (
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights/sight"
	"github.com/ha/doozer/proto"
)

// listGone returns the instances that have left dir. An empty tag selects all of them.
func (rq *request) listGone(v sight.View, dir, tag string) *proto.GoneList {
	q := past.GoneQuery{Path: dir, Now: rq.cfg.Node.Now()}
	if tag != "" {
		q.Tags = []string{tag}
	}
	return rq.cfg.Past.GoneInstances(v, q)
}
