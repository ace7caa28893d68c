//go:build !race && !msan && !asan

package wire

import (
	"testing"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/alloctest"
	"github.com/ha/doozer/proto"
)

// TestTurnAllocs encodes and decodes the messages of a turn. Only their values and ids are
// allocated, when they are decoded.
func TestTurnAllocs(t *testing.T) {
	usual := map[string][2]int{"nominate": {64, 6147}, "beat": {384, 10243}}
	for _, turn := range benchTurns {
		var msgs, back []consensus.Message
		for i := range int64(64) {
			msgs = append(msgs, turn.make(1<<20+i))
		}
		f, _ := NextFrame(msgs)
		buf, frame := proto.AppendFrame(nil, &f), encode(&f)
		alloctest.Check(t, "encode "+turn.msg, 0, 0, func() {
			f, _ = NextFrame(msgs)
			buf = proto.AppendFrame(buf[:0], &f)
		})
		alloctest.Check(t, "decode "+turn.msg, usual[turn.msg][0], usual[turn.msg][1], func() {
			var err error
			if back, _, err = DecodeFrame(frame, back[:0]); err != nil || len(back) != len(msgs) {
				t.Fatal(len(back), err)
			}
		})
	}
}
