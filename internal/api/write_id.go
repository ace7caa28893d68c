package api

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// This file is how a node answers a write that its client may send several times. The rules by which
// such a write happens once are in store/outcomes.go.

// The limits on the length of a write's id, in bytes. A shorter id could collide with that of another
// write.
const (
	minIDLen = 16
	maxIDLen = 64
)

// NewWriteID returns the id of a client's write. The key includes the user, so no user can suppress
// the writes of another one, or learn their results.
func NewWriteID(who *rights.Login, id, stamp []byte) (store.WriteID, error) {
	if len(id) < minIDLen || len(id) > maxIDLen {
		return store.WriteID{}, fmt.Errorf("the id of a write must have %d to %d bytes, not %d", minIDLen, maxIDLen, len(id))
	}
	var room [2 * maxIDLen]byte
	// The slash separates the name from the id unambiguously, since no user name contains a slash.
	sum := sha256.Sum256(append(append(append(room[:0], who.Name()...), '/'), id...))
	return store.WriteID{Key: store.WriteKey(sum[:]), Stamp: store.DecodeStamp(stamp)}, nil
}

// takeRecorded replaces the error of an attempt by the outcome that the store has recorded for the write,
// if any. The retry of a successful write is therefore not refused, for example by a quota that the write
// itself has filled. mutation is the write without the check steps that the node adds. A write without
// an id keeps its result.
func (o *Outcome) takeRecorded(st *store.Store, key store.WriteKey, mutation []byte) {
	if key == (store.WriteKey{}) {
		return
	}
	if o.Err == nil {
		o.Recorded = true
		return
	}

	switch first, ok := st.Outcome(key); {
	case ok:
		if first.Rev != o.Rev {
			o.Need = durable.NeedOfRepeat(o.Need, mutation)
		}
		o.Rev, o.Err, o.Recorded = first.Rev, first.Err, true
		if !store.IsTxn(mutation) {
			o.Err = WithoutStep(o.Err)
		}
	case errors.Is(o.Err, store.ErrRepeated): // the store has since forgotten the first outcome
		o.Rev, o.Err = 0, ErrOutcomeUnknown
	case errors.Is(o.Err, store.ErrStaleStamp):
		o.Rev = 0
	}
}
