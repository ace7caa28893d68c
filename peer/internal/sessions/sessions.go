// Package sessions ends the sessions that were not renewed, and deletes the files that they leave
// behind. It also deletes files whose TTL has expired. Every member runs these tasks: the first healthy
// member acts, and the others stand by. The deletions are ordinary writes.
//
// A file's link is its entry below ctl.Links, which names the file's session or holds its TTL (called
// lifetime in the code). A leftover is a file of an ended session that is not deleted yet. A lapse is a
// period in which a member has no quorum. The clock of an expirer (expiry.go) stands still during
// lapses, and skips most of a pause of the process.
package sessions

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Node is the member for which a Keeper acts.
type Node interface {
	// WriteAll proposes mutations together, waits until all are applied at this node, and returns
	// the result of each.
	WriteAll(ctx context.Context, mutations [][]byte) ([]error, error)

	// WriteChecked proposes a mutation that clients may not write, and waits until it is applied at
	// this node.
	WriteChecked(ctx context.Context, mutation []byte) (rev int64, err error)

	// Turn returns the node's position among the members. It is not ok if the node is not a healthy
	// member.
	Turn(ctx context.Context) (at membership.Turn, ok bool)
}

// Keeper looks after the sessions of a cluster at one of its nodes.
type Keeper struct {
	Node  Node
	Store *store.Store
	Log   *slog.Logger
	Now   func() int64 // monotonic time in nanoseconds
	Wall  origin.Clock // supplies the timestamps of changes
}

// WarnBadTime logs a warning, until ctx ends, whenever the text in ctl.Lease is not a valid session
// lease.
func (k *Keeper) WarnBadTime(ctx context.Context) {
	var checked int64 // the revision that was checked last
	wait.Loop(ctx, k.Log, k.Store, ctl.Lease, func() time.Duration {
		text, rev := k.Store.View().Get(ctl.Lease)
		if _, err := proto.ParseLease(text); err != nil && rev > 0 && rev != checked {
			k.Log.Warn("the lease of sessions is as if there were no "+ctl.Lease,
				redact.RenameInJSON("lease", "default", proto.DefaultLease), "err", err)
		}
		checked = rev
		return 0
	})
}

// deletion holds the transaction steps that delete a file. They fail if the reason for the deletion no
// longer holds. They name at most two files.
type deletion []store.Step

// maxTogether limits the deletions in one transaction. A write costs consensus much more than the store. So
// the writes of clients wait less for deletions that share transactions.
const maxTogether = store.MaxStepsOfFormat0 / 2

// groupSize returns how many of these deletions may share a transaction, so that their paths always fit.
func groupSize(all []deletion) int {
	deepest := 1
	for _, d := range all {
		for i := range d {
			deepest = max(deepest, strings.Count(d[i].Path, "/"))
		}
	}
	return min(maxTogether, store.MaxTxnNames/deepest/2)
}

// deleteAll proposes deletions, waits until all are applied at this node, and returns the result of
// each. If a transaction fails, one of its deletions is outdated, and the others are still due. So they
// are proposed again, each alone.
func (k *Keeper) deleteAll(ctx context.Context, all []deletion) ([]error, error) {
	size := groupSize(all)
	groups := slices.Collect(slices.Chunk(all, size))
	writes, err := k.encodeGroups(groups)
	if err != nil { // two deletions concern the same file
		return k.deleteAlone(ctx, all)
	}
	results, err := k.Node.WriteAll(ctx, writes)
	if err != nil {
		return nil, err
	}

	each := make([]error, len(all))
	var failed []deletion
	var places []int // for each failed deletion, its index in the slice all
	for i := range all {
		group := i / size
		if each[i] = results[group]; len(groups[group]) > 1 && isRefused(each[i]) {
			failed, places = append(failed, all[i]), append(places, i)
		}
	}

	again, err := k.deleteAlone(ctx, failed)
	if err != nil {
		return nil, err
	}
	for i, place := range places {
		each[place] = again[i]
	}
	return each, nil
}

// deleteAlone is like deleteAll, but proposes each deletion as a separate mutation.
func (k *Keeper) deleteAlone(ctx context.Context, all []deletion) ([]error, error) {
	writes, err := k.encodeGroups(slices.Collect(slices.Chunk(all, 1)))
	if err != nil {
		return nil, err
	}
	return k.Node.WriteAll(ctx, writes)
}

// encodeGroups returns a mutation for each group of deletions.
func (k *Keeper) encodeGroups(groups [][]deletion) (writes [][]byte, err error) {
	v := k.Store.View()
	var steps []store.Step
	for _, group := range groups {
		var m []byte
		steps = steps[:0]
		for _, d := range group {
			steps = append(steps, d...)
		}
		k.Wall.AddTime(v, steps)
		if len(steps) == 1 {
			m, err = store.EncodeStep(&steps[0])
		} else {
			m, err = store.EncodeTxn(steps)
		}
		if err != nil {
			return nil, err
		}
		writes = append(writes, m)
	}
	return writes, nil
}

// isRefused reports whether the store refused a write. After other errors the write may never have
// reached the store.
func isRefused(err error) bool {
	return err != nil && !errors.Is(err, api.ErrReadonly) && !errors.Is(err, api.ErrOutcomeUnknown)
}

// deleteLinked returns the steps that delete an ephemeral file of revision rev together with its link of
// revision linkRev. If the file does not exist or is protected, the steps delete only the link.
func deleteLinked(v store.View, path string, rev, linkRev int64) deletion {
	link := ctl.Links + path
	if _, is := v.Get(path); is <= 0 || ctl.NeverEnds(path) || membership.IsConfiguration(v, path) {
		return deletion{{Kind: store.Del, Path: link, Rev: linkRev}}
	}
	return deletion{
		{Kind: store.Check, Path: link, Rev: max(linkRev, store.Missing)},
		{Kind: store.Del, Path: path, Rev: rev},
	}
}
