package wire

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// TestDecodeChunkRefuses: a field that is known and of another type is no later release's.
func TestDecodeChunkRefuses(t *testing.T) {
	for name, b := range map[string][]byte{
		"a chunk's files as a number": {3 << 3, 1},
		"a chunk's end as bytes":      {5<<3 | 2, 0},
		"a chunk's revision as bytes": {4<<3 | 2, 0},
		"a file's path as a number":   {3<<3 | 2, 2, 1 << 3, 1},
		"a file's revision as bytes":  {3<<3 | 2, 2, 3<<3 | 2, 0},
		"a file that is cut off":      {3<<3 | 2, 2, 1<<3 | 2},
		"a path that is cut off":      {3<<3 | 2, 2, 1<<3 | 2, 9},
		"a change that is cut off":    {11<<3 | 2, 2, 1<<3 | 2, 9},
		"what was learned as number":  {6 << 3, 1},
		"what was learned, cut off":   {6<<3 | 2, 2, 1 << 3, 0x80},
		"a field without a number":    {0, 0},
		"a tag that is cut off":       {0x80},
	} {
		_, err := DecodeChunk(b, Chunk{})
		assert.T(t, err != nil, name)
	}
}

// FuzzDecodeChunk holds the decoder of snapshots against the generated one, which takes some
// unknown fields that this one refuses, and the other way round.
func FuzzDecodeChunk(f *testing.F) {
	for _, c := range []*proto.SnapshotChunk{
		{Done: true, Digest: 1 << 31},
		{Changes: []*proto.Change{{Path: "/a", Value: []byte("x"), Rev: 7, More: true}, {Path: "/b", Del: true}}},
		{Learned: &proto.Learned{Applied: 9, Seqns: []int64{8}, Mutations: [][]byte{{1}}}},
		{Files: []*proto.File{{Path: "/a", Value: []byte("x"), Rev: 7}, {Path: "/b", Rev: 1 << 40}, {}}},
		{
			Applied: 3,
			Rev:     2,
			Configs: []*proto.Membership{{From: 1, Members: []string{"m"}}},
			Files:   []*proto.File{{Path: "/c"}},
		},
	} {
		b, err := c.MarshalVT()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := DecodeChunk(b, Chunk{Files: make([]store.File, 2), Changes: make([]store.Event, 2)})
		want := new(proto.SnapshotChunk)
		if err != nil || want.UnmarshalVT(b) != nil {
			return
		}

		assert.Equal(t, want.Done, c.Done)
		assert.Equal(t, want.Learned == nil, c.Learned == nil)
		assert.Equal(t, want.Digest, c.Digest)
		assert.Equal(t, len(want.Changes), len(c.Changes))
		for i, x := range want.Changes {
			e := c.Changes[i]
			assert.Equal(t, fmt.Sprint(x.Path, x.Value, x.Rev, x.Fields, x.Created, x.Writes, x.Del, x.More),
				fmt.Sprint(e.Path, e.Value, e.Seqn, e.Fields, e.Created, e.Writes, e.Del, e.More))
		}

		var files []store.File
		for _, x := range want.Files {
			files = append(files, store.File{Path: x.Path, Value: x.Value, Rev: x.Rev})
		}

		assert.Equal(t, len(files), len(c.Files))
		for i := range files {
			got, want := c.Files[i], files[i]
			assert.T(t, got.Path == want.Path && got.Rev == want.Rev && string(got.Value) == string(want.Value), i)
		}
	})
}
