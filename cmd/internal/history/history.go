// Package history reads the past of a cluster from the nodes that have it. A node that has joined
// recently, has a new disk or was down lacks changes that others have.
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

// Nodes reads the past at the connected node first, and dials the other nodes if that node lacks a
// revision. It is safe for concurrent use.
type Nodes struct {
	Client  *client.Client
	Options []client.ReadOption // the options for reading the log and old values

	// Dial sends a client for each node as soon as it answers, and returns when it has tried all
	// nodes. nil: only Client is asked.
	Dial func(ctx context.Context, found chan<- *client.Client)

	mu          sync.Mutex
	found       chan *client.Client // nil until Dial starts, and closed when Dial returns
	stopDialing context.CancelFunc
	dialed      []*client.Client // the clients received from found so far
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

// startDialing runs Dial in the background, until Close or the request's deadline. Cancelling the
// request does not stop Dial, because later requests need its clients.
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

// Close stops Dial, and closes the clients that Dial has opened. Call it after the last request.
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

// Ask returns the result of a read at the connected node. If that node lacks the revision, or knows no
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

// Log returns a page of the change log, combining the histories of all nodes. page.Missing is set only
// at a gap that no node fills. page.First, where the available history begins, is set only if the
// cluster had older changes that the filter asks for. A long search returns pages without changes.
func (n *Nodes) Log(ctx context.Context, path string, f proto.LogFilter) (*proto.LogPage, error) {
	f.Pauses = true
	var missing []string
	var last *client.Client // the client of the previous page, whose node lacks revision f.To
	var begins time.Time    // the start time of the log at the node that supplied the previous page
	for {
		page, from, err := n.readBestPage(ctx, path, f, last)
		if err != nil {
			return nil, err
		}
		// A node that has read no change reports no start time, so use that of the previous page.
		if last != nil && page.First == f.To+1 && page.Begins.IsZero() {
			page.Begins = begins
		}

		var rest int64 // the revision from which another node has to continue the search backwards, or 0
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

// advances reports whether a page makes progress, because its node has the newest revisions that f asks
// for.
func advances(page *proto.LogPage, f proto.LogFilter) bool {
	if page.Missing != nil {
		return page.Lacks > 0 && (f.To == 0 || page.Lacks < f.To)
	}
	return !isExhausted(page, f)
}

// readBestPage asks one node after the other for a page of the log. It returns the first page that
// covers the newest revisions that f asks for, and that node's client. If there is none, it returns a
// page that says what is missing. The parameter last, if not nil, is a client to ask after all others,
// because its node would search the rest of its journal in vain.
func (n *Nodes) readBestPage(
	ctx context.Context, path string, f proto.LogFilter, last *client.Client,
) (best *proto.LogPage, from *client.Client, _ error) {
	for c := range n.clientsEndingWith(ctx, last) {
		page, err := c.Log(ctx, path, f, n.Options...)
		switch {
		case err != nil && c == n.Client:
			return nil, nil, err
		case err != nil: // ignore the errors of other nodes: best says what is missing
		case advances(page, f):
			return page, c, nil
		case best == nil, isExhausted(best, f) && page.First < best.First && isReadable(page),
			!isReadable(best) && c == n.Client:
			best, from = page, c
		}
	}
	return best, from, ctx.Err()
}

// isReadable reports whether a node could search its log at all, given a page that makes no progress.
func isReadable(page *proto.LogPage) bool {
	return page.First > 0 || page.Lacks > 0 || len(page.Changes) > 0
}

// clientsEndingWith yields n.Client and the clients of the other nodes, with the given client moved to
// the end. It dials the other nodes only when they are needed.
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

// mayHaveOlder reports whether another node may have older changes: the page has reached the start of
// its node's log, f asks for earlier changes, and the cluster existed before.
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
