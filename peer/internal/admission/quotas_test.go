package admission

import (
	"errors"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/store"
)

// Writes in progress count. So a single node admits nothing above a quota, however many writes come
// at once.
func TestAdmission(t *testing.T) {
	st, err := store.New(store.Config{MaxBytes: 10_000})
	assert.Equal(t, nil, err)
	a := quotaGuard{st: st}
	m, err := store.EncodeSet("/a", make([]byte, 3000), store.Clobber)
	assert.Equal(t, nil, err)
	var open [][]store.Claim
	for range 3 {
		charges, err := a.admitWrite(&api.Proposal{Mutation: m})
		assert.Equal(t, nil, err)
		open = append(open, charges)
	}

	_, err = a.admitWrite(&api.Proposal{Mutation: m})
	assert.T(t, errors.Is(err, store.ErrQuota), err)
	a.release(open[0])
	charges, err := a.admitWrite(&api.Proposal{Mutation: m})
	assert.Equal(t, nil, err)
	for _, charges := range append(open[1:], charges) {
		a.release(charges)
	}
	assert.Equal(t, 0, len(a.pending))
}

// A turn refuses a limited number of writes, so that it does not delay other work.
func TestRefusalsByTurns(t *testing.T) {
	n := newFakeNode(t, store.Config{MaxBytes: 1})
	for _, p := range newWrites(t, 2*maxOpen, 0) {
		assert.T(t, n.queue.push(0, p))
	}

	n.Propose(0, nil)
	assert.Equal(t, maxOpen, n.Waiting())
	assert.Equal(t, maxOpen, len(n.answers))
	first := n.answers[0]
	assert.T(t, first.tag == 0 && errors.Is(first.err, store.ErrQuota), first)
	assert.Equal(t, 1, len(n.queue.flows))
}
