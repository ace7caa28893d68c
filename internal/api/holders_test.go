package api

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/origin"
)

// Nodes of two releases read this note during a roll, so its text must not change.
func TestStoredNoteOfHolder(t *testing.T) {
	assert.Equal(t, "holder", string(origin.Note(holderFields)))
	assert.T(t, identifiesItself(origin.AppendNote(nil, []byte("holder"))))
	assert.T(t, !identifiesItself(nil))
}
