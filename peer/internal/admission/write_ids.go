package admission

import (
	"crypto/rand"
	"errors"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/store"
)

// Consensus gives a forwarded write to another member when its target fails, but only a write with
// an id. So a node that forwards writes adds an id to those that have none.

// openID is the id of a write that is proposed and not yet finished.
type openID struct {
	store.WriteID
	byNode bool // this node made the id, since the client sent none
}

// AddNodeID returns the mutation of an open write with a new id, or nil if the tree's format is too
// low for that.
func (w *Writes) AddNodeID(key uint64, mutation []byte) []byte {
	id := &w.open.At(key).id
	if id.Stamp, id.byNode = w.st.View().Stamp(); !id.byNode {
		return nil
	}
	rand.Read(id.Key[:])
	return store.Identify(mutation, &id.WriteID)
}

// clientID returns the id that the client has sent, if any.
func (id *openID) clientID() store.WriteID {
	if id.byNode {
		return store.WriteID{}
	}
	return id.WriteID
}

// resultOf returns the result of a write that consensus has finished. If consensus has resent the write,
// an error applies only to the last attempt, so the store's table of write outcomes decides.
func (id *openID) resultOf(st *store.Store, d *consensus.Done) (rev int64, err error) {
	err = errorOfDone(d)
	if err == nil || !d.Resent {
		if id.byNode && errors.Is(err, store.ErrStaleStamp) {
			return 0, api.ErrReadonly
		}
		return d.Seqn, err
	}

	if !id.byNode {
		return 0, api.ErrOutcomeUnknown // api.OpenWrite.Settle looks up the real outcome
	}
	if first, ok := st.Outcome(id.Key); ok {
		return first.Rev, first.Err
	}
	return 0, api.ErrOutcomeUnknown
}
