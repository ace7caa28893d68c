package rights

import (
	"math"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

func TestDenialOfPreviewShowsNoFiles(t *testing.T) {
	b := newTable(t)
	l := b.login("write /a")
	for _, path := range []string{ctl.Format, "/hidden/file"} {
		m, err := store.EncodeSet(path, []byte("1"), store.Clobber)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, b.applyTo(m))
	}
	denialOf := func(kind store.StepKind, path string) string {
		m, err := store.EncodeTxn([]store.Step{
			{Kind: kind, Path: path, Rev: PreviewRev},
			{Kind: store.Del, Path: "/a", Rev: PreviewRev},
			{Kind: store.Check, Path: ctl.Users, Rev: math.MaxInt64},
		})
		assert.Equal(t, nil, err)
		m, extra := origin.AddReason(b.st.View(), m, "why")
		return extra.Renumber(NewGuardedWrite(l).Decide(b.st.View(), m)).Error()
	}

	assert.Equal(t, "step 1: permission denied: also steps 3", denialOf(store.Del, "/hidden/file"))
	assert.Equal(t, denialOf(store.Del, "/missing/file"), denialOf(store.Del, "/hidden/file"))
	assert.Equal(t, denialOf(store.DelRange, "/missing"), denialOf(store.DelRange, "/hidden"))
}
