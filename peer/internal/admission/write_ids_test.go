package admission

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/store"
)

func TestStaleCopyOfForwardedWrite(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	for _, c := range []struct {
		byNode, resent bool
		want           error
	}{
		{false, false, store.ErrStaleStamp},
		{true, false, api.ErrReadonly},
		{false, true, api.ErrOutcomeUnknown},
		{true, true, api.ErrOutcomeUnknown},
	} {
		id := openID{store.WriteID{Key: store.WriteKey{1}}, c.byNode}
		_, err := id.resultOf(st, &consensus.Done{Seqn: 9, Code: store.ResultCode(store.ErrStaleStamp), Resent: c.resent})
		assert.Equal(t, c.want, err, c)
	}
}
