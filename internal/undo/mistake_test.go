package undo

import (
	"testing"

	"github.com/bmizerany/assert"
)

// The search for later changes ends early only if each file's revision accounts for its last change.
func TestBoundChanges(t *testing.T) {
	const mistake, now = 10, 100
	for name, c := range map[string]struct{ rev, want int64 }{
		"unchanged": {mistake, mistake},
		"corrected": {20, 20},
		"deleted":   {0, now},
		"restored":  {5, now},
	} {
		g := &Goal{Now: now, Is: Tree{"/a": {Rev: mistake}, "/b": {Rev: c.rev}}}
		s := selection{first: map[string]int64{"/a": mistake, "/b": mistake}}
		assert.Equal(t, c.want, g.boundChanges(s), name)
	}
}
