// Package snapshot copies the tree of a node to another one, over a connection of its own. Both nodes
// keep working meanwhile.
//
// The sender reads the files from a View of the store. Log entries that consensus learns (commits)
// meanwhile follow on the same connection, between chunks of files. In each round, the sender sends all
// entries that it has learned since the previous round. The receiver buffers them as a delta, and
// applies them once its tree is complete. So the log that nodes keep need not cover the time that a copy
// takes.
//
// A receiver that has an earlier state of the tree, its base, gets only the changes since then, if the
// sender's history still has them (changes.go). The outcomes of the latest writes follow in both cases,
// unless the snapshot is for a recovery: see store/outcomes.go.
package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// The limits of snapshots.
const (
	maxSending = 4 // snapshots that are sent at a time; a further request is refused
	// chunkBytes limits the bytes of files in one frame, unless a single file is larger. Connections keep
	// buffers of this size.
	chunkBytes   = 60 << 10
	maxStall     = 10 * time.Second // the longest time without progress, at either end
	fileOverhead = 64               // added to the size of a file's path, value and fields

	// MaxTime is the longest time that a copy of a tree may take.
	MaxTime = 10 * time.Minute
)

// State is what a node can begin with, or continue from: a tree, and the state of consensus at the
// same revision.
type State struct {
	Store       *store.Store
	Consensus   consensus.State
	From        string // the address of the node that sent the tree; "" for a new cluster
	FirstCommit int64  // the lowest possible revision of a new cluster's first change; 0 if that is past

	Bytes int64 // bytes received from the sender

	SecretChanges bool // the node that sent the tree also accepts nodes that do not know the newest secret
}

// Tree is a tree at a revision that another node sends. Its files are received while they are used.
type Tree struct {
	Sender  consensus.ID // set by Fetch
	Applied int64
	Rev     int64                  // the highest revision that holds a mutation
	chunks  iter.Seq[[]store.File] // yields the files in batches
	from    *fetch                 // the transfer that supplies the files; nil after Collect

	missed   *proto.Missed // describes the changes that are sent in place of the files; nil: all files are sent
	whyWhole string        // why the sender sends all files, although only changes were requested
}

// Files yields the files as they arrive. Unless Collect was called, each file is valid until the
// next one, and Files can be used only once. If the connection fails, the files end, and Fetch
// returns the error whatever the Builder returns.
func (t *Tree) Files() iter.Seq[store.File] {
	return func(yield func(store.File) bool) {
		for chunk := range t.chunks {
			for i := range chunk {
				if !yield(chunk[i]) {
					return
				}
			}
		}
	}
}

// Collect receives all files and keeps them in memory. Afterwards they stay valid, and Files can be
// used several times.
func (t *Tree) Collect() (err error) {
	if in := t.from; in != nil {
		t.chunks, t.from = slices.Values(slices.Collect(in.receiveFiles(true))), nil
		err = in.failed
	}
	return err
}

// ErrOtherTree reports that a snapshot comes from another cluster.
var ErrOtherTree = errors.New("the snapshot comes from another cluster, and does not continue this node's tree")

// CheckContinues collects the files of t, and returns an error unless t can be a later state of v.
// Each file of t that is as old as v must be in v too, and so must the cluster's id. If v holds
// data, t must still have one of the files of v. A cluster that was started at the address of one
// of this cluster's nodes has another id, whatever its revisions are.
func (t *Tree) CheckContinues(v store.View) error {
	if err := t.Collect(); err != nil {
		return err
	}
	common := false
	for f := range t.Files() {
		if f.Rev > v.Applied() && f.Path != ctl.ID {
			continue
		}
		if value, rev := v.Get(f.Path); rev != f.Rev || !bytes.Equal(value, f.Value) {
			return fmt.Errorf("%w: %.100q of revision %d differs", ErrOtherTree, f.Path, f.Rev)
		}
		common = common || f.Path != ctl.Name // unrelated clusters can have the same name
	}

	if !common && HoldsData(v) {
		return fmt.Errorf("%w: the two trees have nothing in common", ErrOtherTree)
	}
	return nil
}

// HoldsData reports whether there are files outside of /ctl.
func HoldsData(v store.View) bool {
	for name := range registry.Names(v, "/") {
		if "/"+name != ctl.Dir {
			return true
		}
	}
	return false
}
