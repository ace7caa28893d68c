package api

import (
	"bytes"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/proto"
)

func TestTooManyPathsAreRefusedBeforeTheyAreDecoded(t *testing.T) {
	onePath, err := (&proto.WatchersQuery{Paths: []string{"/a"}, Rev: 7}).MarshalVT()
	assert.Equal(t, nil, err)
	q, err := DecodeWatchersQuery(bytes.Repeat(onePath, proto.MaxWatchersPaths))
	assert.Equal(t, []any{nil, proto.MaxWatchersPaths, int64(7)}, []any{err, len(q.Paths), q.Rev})

	tooMany := bytes.Repeat(onePath, 100_000)
	allocs := testing.AllocsPerRun(3, func() { _, err = DecodeWatchersQuery(tooMany) })
	require.Contains(t, err.Error(), "this one has 100000")
	assert.T(t, allocs < 1000, allocs)
}
