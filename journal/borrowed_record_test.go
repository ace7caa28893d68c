package journal

import (
	"math"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// The short way for common fields gives what package protowire does.
func FuzzFirstField(f *testing.F) {
	for _, value := range []uint64{0, 1, 127, 128, 1 << 45, math.MaxInt64, math.MaxUint64} {
		for _, kind := range []protowire.Type{protowire.VarintType, protowire.BytesType, protowire.Fixed32Type} {
			msg := protowire.AppendVarint(protowire.AppendTag(nil, 3, kind), value)
			f.Add(msg)
			f.Add(msg[:len(msg)-1])
			f.Add(append(msg, make([]byte, 127)...))
		}
	}
	f.Fuzz(func(t *testing.T, msg []byte) {
		if len(msg) > 0 && firstField(msg) != rareField(msg) {
			t.Errorf("%x: %+v; want %+v", msg, firstField(msg), rareField(msg))
		}
	})
}
