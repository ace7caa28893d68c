package nodesim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/consistency"
)

// No watch crosses a restore, though the files are the same, two nodes have their journals from
// before, and a lossless recovery follows.
func TestNoWatchCrossesRestore(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		time.Sleep(time.Until(firstDay))
		s := on(three, cutPower.on("abc"), start.on("abc"), expectWhole.on(""), mark.on(""),
			cutPower.on("abc"), restoreJournal.on("a"), start.on("a"), expectServing.on("a"),
			start.on("b"), settleFor.on("a"), seconds(2), // together, b and c would continue the old cluster
			start.on("c"), settleFor.on("a"), expectServing.on("bc"), seconds(5), expectTooLate.on("abc"),
			cutPower.on("abc"), start.on("abc"), expectServing.on("abc"), expectTooLate.on("abc"))
		w := newWorld(s, 0)
		defer w.closeAndCheck(t)
		assert.Equal(t, nil, w.begin())
		for _, next := range s.steps {
			assert.Equal(t, nil, w.do(next), next)
		}

		w.load.stop()
		last, err := w.write(consistency.Tree+"last", "last")
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, w.collectRecords(last))
		assert.Equal(t, 2*len(clientHosts), len(w.seen.records)) // each watch has ended once
	})
}
