package history

import (
	"context"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Gone returns the instances of services that have left a path, from the first node whose history covers
// the whole day, or else from the node with the longest history. It returns nil if the nodes are of an older
// release.
func (n *Nodes) Gone(ctx context.Context, path string, filter proto.GoneFilter) (*proto.GoneList, error) {
	ask := func(c *client.Client) (*proto.GoneList, error) {
		// An older node ignores the field Gone. Starting at the highest possible revision keeps such a node
		// from searching its whole journal.
		page, err := c.Log(ctx, path, proto.LogFilter{Gone: &filter, From: store.MaxRev}, n.Options...)
		if err != nil {
			return nil, err
		}
		return page.Gone, nil
	}

	best, err := ask(n.Client)
	if err != nil || best != nil && !best.ShortHistory {
		return best, err
	}
	for c := range n.others(ctx) {
		list, _ := ask(c) // after an error, best says that the history is short
		if list != nil && (best == nil || reachesFurther(list, best)) {
			if best = list; !best.ShortHistory {
				break
			}
		}
	}
	return best, nil
}

// reachesFurther reports whether the history of a is known to begin before that of b.
func reachesFurther(a, b *proto.GoneList) bool {
	return !a.HistoryBegins.IsZero() && (b.HistoryBegins.IsZero() || a.HistoryBegins.Before(b.HistoryBegins))
}
