package snapshot

import (
	"errors"
	"fmt"
	"iter"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A node that restarts has an earlier tree in its journal, its base. If the sender's history leads
// from the base to the sender's tree, a snapshot has these changes in place of the files. Two
// checks keep a wrong base out of the cluster. The sender finds the base's cluster at the base's
// revision in its own history, and the receiver compares the digest of the result with the
// sender's.
//
// Even a lossless recovery can drop the last revisions of a base: pulses, reports and renewals wait
// for no disk. If only files below /ctl have changed in them, the base goes back to the revision
// that the recovery has continued, as its journal does. Both checks then apply to that revision.
//
// Neither the base nor the history has the renewals of sessions: see store.RenewalsFormat. So from that
// format on, the sender sends the files of all sessions after the changes.

// baseOf describes the tree that this node already has, so that the sender of a snapshot can send only
// the later changes. It returns nil for a nil store.
func baseOf(st *store.Store) *proto.Base {
	if st == nil {
		return nil
	}
	v := st.View()
	id, _ := v.Get(ctl.ID)
	return &proto.Base{Cluster: string(id), Rev: v.Rev(), Earliest: st.EarliestReturn()}
}

// missed is what the receiver of a snapshot has missed since its base.
type missed struct {
	changes iter.Seq[store.Event]
	gaps    []store.Gap
}

// StartFrom reduces the snapshot m to the changes since base, if the history of st confirms that base is
// an earlier state. Otherwise m remains the whole tree, and the receiver learns why. m.View must be a
// view of st. base may be nil.
func (m *Moment) StartFrom(st *store.Store, base *proto.Base) {
	if base == nil {
		return
	}
	var err error
	if m.missed, err = missedSince(st, m.View, base); err != nil {
		m.whyWhole = err.Error()
	}
}

// IsWhole reports whether the snapshot has all files.
func (m *Moment) IsWhole() bool { return m.missed == nil }

// missedSince returns the changes from base to v, or an error if base is not an earlier state of v. The
// history of a restored cluster begins with that cluster. The history of a recovered cluster reaches
// into the previous cluster, and has a gap in place of the revisions that the recovery dropped.
func missedSince(st *store.Store, v store.View, base *proto.Base) (*missed, error) {
	if base.Rev > v.Applied() {
		return nil, fmt.Errorf("the sender has not reached revision %d", base.Rev)
	}
	shared := base.Rev
	if gap, dropped := v.GapAt(base.Rev); dropped && 0 < base.Earliest && base.Earliest <= gap.After {
		shared = gap.After
	}

	then, err := st.At(shared)
	if err != nil {
		return nil, fmt.Errorf("the sender's history: %w", err)
	}
	if id, _ := then.Get(ctl.ID); base.Cluster == "" || string(id) != base.Cluster {
		return nil, fmt.Errorf("revision %d belongs to the cluster %.40q, not to %.40q", shared, id, base.Cluster)
	}

	changes, gaps, err := v.Changes(shared)
	if err != nil {
		return nil, fmt.Errorf("the sender's history: %w", err)
	}
	return &missed{changes, gaps}, nil
}

// head returns the part of the first chunk that announces changes.
func (m *missed) head() *proto.Missed {
	head := new(proto.Missed)
	for _, g := range m.gaps {
		head.Gaps = append(head.Gaps, &proto.Gap{After: g.After, Before: g.Before, Summary: g.Summary})
	}
	return head
}

// sendChanges sends changes in chunks, and between them the entries that were learned. The changes are
// not rate-limited: the cluster lacks a vote meanwhile, and the receiver's journal can only continue
// while a history still has them.
func (s *send) sendChanges(changes iter.Seq[store.Event]) error {
	var chunk proto.SnapshotChunk
	var room [chunkBytes / fileOverhead]proto.Change // reused: sendChunk keeps no reference to them
	size := 0
	for e := range changes {
		more := len(e.Path) + len(e.Value) + len(e.Fields) + fileOverhead
		if size+more > chunkBytes && size > 0 {
			if err := s.sendChunk(&chunk); err != nil {
				return err
			}
			if err := s.sendDeltaIfDue(); err != nil {
				return err
			}
			chunk.Changes, size = chunk.Changes[:0], 0
		}
		c := &room[len(chunk.Changes)]
		c.Path, c.Value, c.Rev, c.Fields = e.Path, e.Value, e.Seqn, e.Fields
		c.Created, c.Writes, c.Del, c.More = e.Created, e.Writes, e.Del, e.More
		chunk.Changes = append(chunk.Changes, c)
		size += more
	}
	return s.sendChunk(&chunk)
}

// ErrWrongBase reports that the sender's changes do not lead from a base to the sender's tree.
var ErrWrongBase = errors.New("this node's tree, with the missed changes applied, differs from the sender's tree")

// IsWhole reports whether the sender sends all files. Otherwise it sends only the changes since the
// base, and Replay builds the tree.
func (t *Tree) IsWhole() bool { return t.missed == nil }

// WhyWhole returns why the sender has sent all files, though the request asked only for the changes
// since an earlier tree.
func (t *Tree) WhyWhole() string { return fmt.Sprintf("%.300s", t.whyWhole) }

// Undoes reports whether Replay has to remove revisions from base that a recovery has dropped.
func (t *Tree) Undoes(base *store.Store) bool {
	gaps := t.missed.GetGaps()
	return len(gaps) > 0 && gaps[0].After < base.View().Rev()
}

// Replay builds the tree from the base of the request and the changes since then. It has the history of
// the base, followed by these changes. base does not change, and shares its memory with the result. The
// error wraps ErrWrongBase if the changes do not lead to the sender's tree.
func (t *Tree) Replay(cfg store.Config, base *store.Store) (*store.Store, error) {
	r, err := base.Replay(cfg)
	if err != nil {
		return nil, err
	}
	if t.Undoes(base) {
		if err := r.GoBack(t.missed.Gaps[0].After); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrWrongBase, err)
		}
	}

	in := t.from
	for c := range in.receiveChunks(false) {
		for i := range c.Changes {
			if err := r.Add(&c.Changes[i]); err != nil {
				return nil, fmt.Errorf("%w: %w", ErrWrongBase, err)
			}
		}
		for i := range c.Files {
			if err := r.SetSession(&c.Files[i]); err != nil {
				return nil, fmt.Errorf("%w: %w", ErrWrongBase, err)
			}
		}
	}
	if !in.complete {
		return nil, in.failed
	}

	var gaps []store.Gap
	for _, g := range t.missed.Gaps {
		gaps = append(gaps, store.Gap{After: g.After, Before: g.Before, Summary: g.Summary})
	}
	st, err := r.Store(t.Applied, max(t.Rev, base.View().Rev()), gaps...) // the base may be ahead of t.Rev by a no-op
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrWrongBase, err)
	}
	if sum, _ := digestOf(st.View(), func() error { return nil }); sum != in.digest {
		return nil, fmt.Errorf("%w: the digest is %08x; want %08x", ErrWrongBase, sum, in.digest)
	}
	return st, nil
}
