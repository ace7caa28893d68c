package store

import (
	"bytes"
	"testing"

	"github.com/bmizerany/assert"
)

func TestTreeSharesOnlyAValueThatFillsItsTransaction(t *testing.T) {
	value := bytes.Repeat([]byte("v"), 3000)
	for shares, other := range map[bool]Step{
		true:  {Kind: Check, Path: "/user", Rev: Missing},
		false: {Kind: Set, Path: "/other", Value: make([]byte, 1000), Rev: Clobber},
	} {
		m, err := EncodeTxn([]Step{other, {Kind: Set, Path: "/f", Value: value, Rev: Clobber}})
		assert.Equal(t, nil, err)
		s, err := New(Config{})
		assert.Equal(t, nil, err)
		assert.Equal(t, []error{nil}, s.Apply([]Entry{{Seqn: 1, Mutation: m}}, 1, nil))

		got, _ := s.View().Get("/f")
		assert.Equal(t, value, got)
		assert.Equal(t, shares, &got[len(got)-1] == &m[len(m)-1])
	}
}

func TestIdentifiedTransactionIsNotCopiedAgain(t *testing.T) {
	steps := []Step{{Kind: Set, Path: "/f", Value: []byte("v"), Rev: Clobber}}
	id := &WriteID{Key: WriteKey{1}, Stamp: Stamp{2, 3}, FirstStep: 1}
	plain, err := EncodeIdentifiedTxn(steps, new(WriteID))
	assert.Equal(t, nil, err)
	m, err := EncodeIdentifiedTxn(steps, id)
	assert.Equal(t, nil, err)

	assert.Equal(t, Identify(plain, id), m)
	assert.T(t, &Identify(m, id)[0] == &m[0])
}
