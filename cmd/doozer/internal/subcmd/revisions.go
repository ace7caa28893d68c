package subcmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/history"
)

// PresentRev returns the revision of the last change, once there is a quorum.
func (inv *Invocation) PresentRev(ctx context.Context) (rev int64, err error) {
	err = inv.UntilQuorum(ctx, func() error {
		rev, err = inv.Client.Rev(ctx)
		return err
	})
	return rev, err
}

// readAt calls read, which reads at the revision of -r. If that revision is in the future, it waits
// until ctx ends, even while no node can be reached.
func (inv *Invocation) readAt(ctx context.Context, read func() error) error {
	latest, err := inv.Client.Rev(ctx, client.Local())
	if err != nil || latest >= *inv.Rev {
		return read() // if Rev failed for a lasting reason, read reports it
	}

	inv.HangUp()
	if err := inv.Connect(ctx, true); err != nil {
		return err
	}

	future := fmt.Sprintf("revision %d is in the future (the latest is %d)", *inv.Rev, latest)
	timer := time.AfterFunc(inv.Timeouts.Future, func() {
		inv.Report("%s; waiting for it, and -t limits that", future)
	})
	defer timer.Stop()
	if err = read(); errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%s: %w", future, err)
	}
	return err
}

// CountAgeFromCluster parses text again relative to the cluster's clock, so that an age such as "2h"
// does not depend on this machine's clock. It returns local if the node does not answer.
func (inv *Invocation) CountAgeFromCluster(ctx context.Context, text string, local time.Time) time.Time {
	st, err := inv.Client.Status(ctx)
	if err != nil { // if the error persists, the next request reports it
		return local
	}
	if at, err := cli.ParsePast(text, st.Time); err == nil {
		return at
	}
	return local
}

// readAtTime converts the time of -at into a revision, and stores it in inv.Rev. The verb then reads as
// with -r, but can also reach back into a node's journal.
func (inv *Invocation) readAtTime(ctx context.Context, atAnyNode bool) error {
	inv.At = inv.CountAgeFromCluster(ctx, inv.atText, inv.At)
	rev, err := inv.findRevAt(ctx, inv.At, atAnyNode)
	inv.Rev = &rev
	if refused, ok := errors.AsType[*client.Error](err); ok && refused.Is(client.ErrTooLate) && refused.Detail != "" {
		return ErrorLike(client.ErrTooLate, "%s", refused.Detail)
	}
	return err
}

// findRevAt returns the revision that the tree had at a time.
func (inv *Invocation) findRevAt(ctx context.Context, at time.Time, atAnyNode bool) (int64, error) {
	read := func(c *client.Client) (int64, error) { return c.RevAt(ctx, at, inv.ReadOptions()...) }
	if !atAnyNode {
		return read(inv.Client)
	}
	nodes := inv.OpenHistory()
	defer nodes.Close()
	return history.Ask(ctx, nodes, read)
}

// FirstRevSince returns a lower bound for the revisions of all changes at or after since. It returns 0
// if no node's history reaches back that far.
func (inv *Invocation) FirstRevSince(ctx context.Context, since time.Time) (int64, error) {
	rev, err := inv.findRevAt(ctx, since.Add(-timeMargin), true)
	if errors.Is(err, client.ErrTooLate) {
		return 0, nil
	}
	return rev + 1, err
}

// ReadOptions returns the options for -r, -at and -local.
func (inv *Invocation) ReadOptions() (opts []client.ReadOption) {
	switch {
	case inv.Rev != nil && !inv.At.IsZero():
		opts = append(opts, client.Past(*inv.Rev))
	case inv.Rev != nil:
		opts = append(opts, client.At(*inv.Rev))
	}
	if inv.Local {
		opts = append(opts, client.Local())
	}
	return opts
}

// PinRevision returns the revision of -r or else the current one, and the options to read at it.
func (inv *Invocation) PinRevision(ctx context.Context) (rev int64, at []client.ReadOption, err error) {
	at = inv.ReadOptions()
	if inv.Rev != nil {
		return *inv.Rev, at, nil
	}
	if rev, err = inv.Client.Rev(ctx, at...); rev > 0 {
		at = append(at, client.At(rev))
	}
	return rev, at, err
}

// AwaitChange waits until a file that matches a glob gets a wanted value, beginning at a revision.
func AwaitChange(
	ctx context.Context, c *client.Client, glob string, from int64, wanted func(value string) bool,
) (client.Event, error) {
	w, err := c.Watch(ctx, glob, from)
	if err != nil {
		return client.Event{}, err
	}
	defer w.Close()
	for {
		if ev, err := w.Next(); err != nil || wanted(string(ev.Value)) {
			return ev, err
		}
	}
}
