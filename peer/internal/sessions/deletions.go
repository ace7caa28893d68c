package sessions

import (
	"context"
	"errors"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// deletion is the steps that delete a file. They fail if the reason for it no longer holds. They name two files at most.
type deletion []store.Step

// maxTogether limits the deletions in one transaction, so that their paths always fit. A write costs consensus much more than the
// store. So the writes of clients wait less for deletions that share transactions.
const maxTogether = store.MaxTxnNames / store.MaxNames / 2

// deleteAll proposes deletions, waits until all are applied at this node, and returns the result of each. If a transaction fails, one
// of its deletions no longer holds, and the others are still due. So they are proposed again, each alone.
func (k *Keeper) deleteAll(ctx context.Context, all []deletion) ([]error, error) {
	groups := slices.Collect(slices.Chunk(all, maxTogether))
	writes, err := k.encodeGroups(groups)
	if err != nil { // two of them concern the same file
		return k.deleteAlone(ctx, all)
	}
	results, err := k.Node.WriteAll(ctx, writes)
	if err != nil {
		return nil, err
	}

	each := make([]error, len(all))
	var failed []deletion
	var places []int // of the failed ones in all
	for i := range all {
		group := i / maxTogether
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

// deleteAlone is deleteAll with a mutation for each deletion.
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
	for _, group := range groups {
		var m []byte
		steps := slices.Concat(group...)
		origin.AddTime(v, steps)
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

// isRefused reports whether the store refused a write. After other errors it may not have been written at all.
func isRefused(err error) bool {
	return err != nil && !errors.Is(err, server.ErrReadonly) && !errors.Is(err, server.ErrOutcomeUnknown)
}

// deleteLinked returns the deletion of an ephemeral file of revision rev, and with it that of its link,
// of revision linkRev. If there is no such file, it is the deletion of the link alone.
func deleteLinked(v store.View, path string, rev, linkRev int64) deletion {
	link := ctl.Links + path
	if _, is := v.Get(path); is <= 0 || neverEnds(path) {
		return deletion{{Kind: store.Del, Path: link, Rev: linkRev}}
	}
	return deletion{{Kind: store.Check, Path: link, Rev: max(linkRev, store.Missing)}, {Kind: store.Del, Path: path, Rev: rev}}
}

// neverEnds reports whether a file stays when its session or lifetime ends. Any client can write a link to it.
func neverEnds(path string) bool {
	return ctl.IsMembersFile(path) || path == ctl.Format || path == ctl.Durable
}
