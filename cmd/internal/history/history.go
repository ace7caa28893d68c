// Package history reads the past of a cluster from the nodes that have it. A node that has joined
// lately, has a new disk or was down lacks changes that others have.
package history

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// Nodes asks the connected node first, and dials the others when that lacks something. Any
// goroutine may use it.
type Nodes struct {
	Client  *client.Client
	Options []client.ReadOption // for the log

	// Dial sends a client for each node as soon as it answers, and returns when it has tried all
	// nodes. nil: only Client is asked.
	Dial func(ctx context.Context, found chan<- *client.Client)

	mu          sync.Mutex
	found       chan *client.Client // nil before Dial, and closed after it
	stopDialing context.CancelFunc
	dialed      []*client.Client // received from found
}

// others yields clients for the nodes to which Client is not connected now, in the order of their
// answers. So a silent node delays only a read that no other node can serve.
func (n *Nodes) others(ctx context.Context) iter.Seq[*client.Client] {
	return func(yield func(*client.Client) bool) {
		for i := 0; n.Dial != nil; i++ {
			c := n.awaitClient(ctx, i)
			if c == nil || c.Addr() != n.Client.Addr() && !yield(c) {
				return
			}
		}
	}
}

// awaitClient returns the client with index i <= len(n.dialed), or nil if no further node answers.
func (n *Nodes) awaitClient(ctx context.Context, i int) *client.Client {
	n.mu.Lock()
	defer n.mu.Unlock()
	if i < len(n.dialed) {
		return n.dialed[i]
	}
	if n.found == nil {
		n.startDialing(ctx)
	}
	select {
	case c, ok := <-n.found:
		if ok {
			n.dialed = append(n.dialed, c)
		}
		return c
	case <-ctx.Done():
		return nil
	}
}

// startDialing runs Dial until Close or the deadline of a request. Later requests need its results,
// so it outlasts the request itself.
func (n *Nodes) startDialing(request context.Context) {
	ctx := context.WithoutCancel(request)
	if end, ok := request.Deadline(); ok {
		ctx, n.stopDialing = context.WithDeadline(ctx, end)
	} else {
		ctx, n.stopDialing = context.WithCancel(ctx)
	}
	n.found = make(chan *client.Client)
	go func() {
		defer close(n.found)
		n.Dial(ctx, n.found)
	}()
}

// Close ends Dial and closes its clients, after the last request.
func (n *Nodes) Close() {
	if n.found == nil {
		return
	}
	n.stopDialing()
	for c := range n.found {
		c.Close()
	}
	for _, c := range n.dialed {
		c.Close()
	}
}

// Ask returns the result of a read at the connected node. If that lacks the revision, or knows no
// change of a path, it returns the first success at another node.
func Ask[T any](ctx context.Context, n *Nodes, read func(*client.Client) (T, error)) (T, error) {
	result, err := read(n.Client)
	if errors.Is(err, client.ErrTooLate) || errors.Is(err, client.ErrNoEnt) {
		for c := range n.others(ctx) {
			if result, err := read(c); err == nil {
				return result, nil
			}
		}
	}
	return result, err
}

// Log is client.Client.Log for the logs of all nodes together. A page has Missing only at a gap
// that no node fills, and First only if the cluster had older changes that the filter asks for. A
// long search has pages without changes.
func (n *Nodes) Log(ctx context.Context, path string, f proto.LogFilter) (*proto.LogPage, error) {
	f.Pauses = true
	var missing []string
	var last *client.Client // its node lacks revision f.To
	var begins time.Time    // of the log of that node
	for {
		page, from, err := n.readBestPage(ctx, path, f, last)
		if err != nil {
			return nil, err
		}
		if last != nil && page.First == f.To+1 && page.Begins.IsZero() { // a node that reads no change tells no time
			page.Begins = begins
		}

		var rest int64 // the highest revision that another node may have
		switch {
		case page.Lacks > 0 && advances(page, f):
			rest, page.Lacks, page.Missing = page.Lacks, 0, nil
			page.Changes = slices.DeleteFunc(page.Changes, func(e proto.LogEntry) bool { return e.Rev <= rest })
		case !n.mayHaveOlder(ctx, page, f):
			page.First = 0
		case !isExhausted(page, f):
			rest, begins = page.First-1, page.Begins
		}
		if missing != nil {
			page.Missing, page.Lacks = append(missing, page.Missing...), 0
		}

		if rest == 0 {
			return page, nil
		}
		if len(page.Changes) > 0 {
			page.More, page.First, page.Next = true, 0, 0
			return page, nil
		}
		missing, last, f.To, f.Skip = page.Missing, from, rest, 0
	}
}

// isExhausted reports whether a page says that its node has none of the filter's revisions.
func isExhausted(page *proto.LogPage, f proto.LogFilter) bool { return f.To > 0 && page.First > f.To }

// advances reports whether the node of a page has the newest revisions of the filter.
func advances(page *proto.LogPage, f proto.LogFilter) bool {
	if page.Missing != nil {
		return page.Lacks > 0 && (f.To == 0 || page.Lacks < f.To)
	}
	return !isExhausted(page, f)
}

// readBestPage returns the first page that advances, or else one that says what is missing, with its
// source. last, if not nil, is asked last, because it would search the rest of its journal in vain.
func (n *Nodes) readBestPage(
	ctx context.Context, path string, f proto.LogFilter, last *client.Client,
) (best *proto.LogPage, from *client.Client, _ error) {
	for c := range n.clientsEndingWith(ctx, last) {
		page, err := c.Log(ctx, path, f, n.Options...)
		switch {
		case err != nil && c == n.Client:
			return nil, nil, err
		case err != nil: // best says what is missing
		case advances(page, f):
			return page, c, nil
		case best == nil, isExhausted(best, f) && page.First < best.First && isReadable(page),
			!isReadable(best) && c == n.Client:
			best, from = page, c
		}
	}
	return best, from, ctx.Err()
}

// isReadable reports whether the node of a page that does not advance could search its log.
func isReadable(page *proto.LogPage) bool {
	return page.First > 0 || page.Lacks > 0 || len(page.Changes) > 0
}

// clientsEndingWith yields Client and the others, but last at the end. It dials only on demand.
func (n *Nodes) clientsEndingWith(ctx context.Context, last *client.Client) iter.Seq[*client.Client] {
	return func(yield func(*client.Client) bool) {
		if last != n.Client && !yield(n.Client) {
			return
		}
		for c := range n.others(ctx) {
			if c != last && !yield(c) {
				return
			}
		}
		if last != nil {
			yield(last)
		}
	}
}

// mayHaveOlder reports whether a page ends with the log of its node, although the filter asks for
// older changes, and the cluster is older.
func (n *Nodes) mayHaveOlder(ctx context.Context, page *proto.LogPage, f proto.LogFilter) bool {
	if page.First <= 1 || !page.Begins.IsZero() && !page.Begins.After(f.Since) {
		return false
	}
	_, named, err := n.Client.Get(ctx, ctl.Name, client.Local())
	if err != nil {
		return true
	}
	_, restored, err := n.Client.Get(ctx, ctl.Restored, client.Local())
	return err != nil || ctl.HasChangesBefore(page.First, named, restored)
}
