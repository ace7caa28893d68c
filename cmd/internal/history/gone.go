package history

import (
	"cmp"
	"context"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
)

// Gone returns the instances of services that have left a path, from the first node whose history covers
// the whole day, or else from the node with the longest history.
func (n *Nodes) Gone(ctx context.Context, path string, filter proto.GoneFilter) (*proto.GoneList, error) {
	ask := func(c *client.Client) (*proto.GoneList, error) {
		page, err := c.Log(ctx, path, proto.LogFilter{Gone: &filter}, n.Options...)
		if err != nil {
			return nil, err
		}
		return cmp.Or(page.Gone, new(proto.GoneList)), nil
	}

	best, err := ask(n.Client)
	if err != nil || !best.ShortHistory {
		return best, err
	}
	for c := range n.others(ctx) {
		list, _ := ask(c) // after an error, best says that the history is short
		if list != nil && reachesFurther(list, best) {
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
