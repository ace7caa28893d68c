package web

import (
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

func TestOnlyLossyRecoveriesChangeEpoch(t *testing.T) {
	line := []ctl.Fork{{From: "A", To: "B"}, {From: "B", To: "C"}}
	for lossless, want := range map[string]string{"A 1 B 2\nB 3 C 4\n": "", "B 3 C 4\n": "B", "": "C"} {
		st, err := store.Restore(store.Config{}, 5, 5, slices.Values([]store.File{
			{Path: ctl.Continues, Value: []byte(lossless), Rev: 5}, {Path: ctl.ID, Value: []byte("C"), Rev: 5},
		}))
		assert.Equal(t, nil, err)
		assert.Equal(t, want, epochOf(st.View(), line), lossless)
	}
}
