package store

import (
	"errors"
	"slices"
)

// A client that gets no answer sends its write again, with the same WriteID. The id has a key, which
// identifies the write, and a stamp, which names a cluster and a revision. The store keeps the
// outcomes of the latest such writes in a table, and applies a mutation with an id by these rules:
//
//  1. If the table has its key, it changes nothing: ErrRepeated.
//  2. Otherwise, if its stamp is stale, it changes nothing: ErrStaleStamp.
//  3. Otherwise it is applied and recorded, also if it fails or changes nothing. The failure of a
//     check that a node has added is not recorded: see WriteID.
//
// The table has each outcome above a revision, its floor. A stamp is fresh if it is of this cluster,
// and
//
//	floor <= stamp.Rev < the revision of the attempt
//
// All attempts have the same stamp, so if the stamp is fresh and an earlier attempt was applied, the
// table has that attempt.
//
// The table decides what a mutation does, so all nodes need the same one: see outcomes_copy.go. Journals
// lack it. A cluster that begins from them has a new id, so all earlier stamps are stale.

// maxOutcomes is how many outcomes of writes the store remembers. All nodes must agree on it, so
// IDsFormat fixes the number.
const maxOutcomes = 1 << 18

// outcomesPerChunk is the number of rows that the table of outcomes allocates or frees at a time.
const outcomesPerChunk = 256

// Outcome is the result of the attempt of a write that was applied.
type Outcome struct {
	Rev int64
	// Err is the write's result, as decoded by ResultOf. In a StepError, step 0 is the client's first
	// step, regardless of any checks that a node put before it.
	Err error
}

// outcome is a row of the table of outcomes: the result of one write with an id.
type outcome struct {
	key  WriteKey
	rev  int64
	code int32 // the write's result, encoded by ResultCode
}

// outcomes is the table of the results of the latest writes with ids, which detects repeated writes. It
// is a value, as tree is: the writer only adds rows beyond those of the published states. The zero value
// is empty.
type outcomes struct {
	chunks      []*[outcomesPerChunk]outcome // chunks[0] contains the oldest row
	first, next int64                        // the numbers of the oldest row, and of the next one
	floor       int64
	index       outcomeIndex
}

// noOutcomes returns the empty table of outcomes for a tree that was built from files. Its floor says
// that the outcomes up to the applied revision are unknown. Below IDsFormat no write has an id and nodes
// copy no table, so the floor is 0.
func noOutcomes(t *tree, applied int64) outcomes {
	if t.format < IDsFormat {
		return outcomes{}
	}
	return outcomes{floor: applied}
}

func (t *outcomes) row(n int64) *outcome {
	return &t.chunks[n/outcomesPerChunk-t.first/outcomesPerChunk][n%outcomesPerChunk]
}

// add adds a row with a new key. A full table drops its oldest row.
func (t *outcomes) add(o outcome) {
	if t.next-t.first == maxOutcomes {
		t.floor = t.row(t.first).rev
		if t.first++; t.first%outcomesPerChunk == 0 {
			t.chunks = slices.Clone(t.chunks[1:])
		}
	}

	if t.next-t.first == int64(len(t.index.older)) {
		t.growIndex()
	}
	if t.next%outcomesPerChunk == 0 {
		t.chunks = append(t.chunks, new([outcomesPerChunk]outcome))
	}
	*t.row(t.next) = o
	t.indexRow(t.next)
	t.next++
}

// checkID returns ErrRepeated if the write was already applied, and ErrStaleStamp if the table cannot
// tell. It returns nil if the write may be applied at revision rev.
func (t *outcomes) checkID(id *WriteID, cluster uint64, rev int64) error {
	switch {
	case t.find(id.Key) != nil:
		return ErrRepeated
	case id.Stamp.Cluster != cluster, id.Stamp.Rev < t.floor, id.Stamp.Rev >= rev:
		return ErrStaleStamp
	}
	return nil
}

// applyOnce applies a mutation that has a write id, and records the result, so that a retry is not
// applied again. It returns ErrRepeated for such a retry, and ErrStaleStamp if it cannot tell. The
// failure of a check that a node has added is not recorded: see WriteID.
func (w *writer) applyOnce(seqn int64, id WriteID, d decoded) error {
	if w.tree.format < IDsFormat {
		return w.applyMutation(seqn, decoded{err: ErrBadMutation}) // fail exactly as nodes that know no ids do
	}
	if err := w.outcomes.checkID(&id, w.tree.clusterHash(), seqn); err != nil {
		return err
	}

	err := w.applyMutation(seqn, d)
	result := err
	if at, ok := errors.AsType[*StepError](err); ok {
		if at.Step < int(id.FirstStep) || id.EndStep > 0 && at.Step >= int(id.EndStep) {
			return err
		}
		result = &StepError{at.Step - int(id.FirstStep), at.Err}
	}
	w.outcomes.add(outcome{id.Key, seqn, ResultCode(result)})
	return err
}

// CheckID tests a write's id before the write is proposed. It returns ErrRepeated if the write was
// already applied, and ErrStaleStamp if the store cannot tell. It accepts an id.Stamp.Rev above the
// applied revision, since the stamp may come from a node that is ahead.
func (s *Store) CheckID(id *WriteID) error {
	v := s.View()
	now, ok := v.Stamp()
	if !ok {
		return ErrStaleStamp
	}
	return v.st.outcomes.checkID(id, now.Cluster, MaxRev)
}

// Outcome returns the outcome of a write. ok is false if no attempt was applied here so far, or if
// the table has forgotten the write.
func (s *Store) Outcome(key WriteKey) (o Outcome, ok bool) {
	row := s.now.Load().outcomes.find(key)
	if row == nil {
		return Outcome{}, false
	}
	return Outcome{row.rev, ResultOf(row.code)}, true
}
