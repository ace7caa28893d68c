package store

import (
	"testing"

	"github.com/bmizerany/assert"
)

// The lower one of the two limits counts, and the error names it.
func TestRoomLimitsTheTree(t *testing.T) {
	s, err := New(Config{MaxBytes: 1000})
	assert.Equal(t, nil, err)
	m, err := EncodeSet("/a", make([]byte, 900), Clobber)
	assert.Equal(t, nil, err)

	for _, c := range []struct {
		room, limit int64
		text        string
	}{
		{500, 500, "0 of 500 bytes (the room on the disks of the journals)"},
		{2000, 1000, "0 of 1000 bytes (-max-bytes)"},
		{0, 1000, "0 of 1000 bytes (-max-bytes)"},
	} {
		s.SetRoom(c.room)
		assert.Equal(t, c.limit, s.Limit())
		assert.Equal(t, int64(1000), s.Sizes().MaxBytes)
		assert.T(t, s.TreeQuota().Max == c.limit && s.TreeQuota().IsTree(), c.room)
		refusal := &QuotaError{s.dataCharges(m)[0]}
		assert.Equal(t, "over quota: the store has "+c.text+", and this adds 1052", refusal.Error())
	}
}
