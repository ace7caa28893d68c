package journal

import (
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"
)

// The reading goes as far ahead as it can, and overwrites no batch that is still needed.
func TestReadAheadOfASlowReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const records = 3*maxBatches*batchSteps + 1
		ahead := beginReadAhead(func(add func(*Record) error) (err error) {
			for rev := int64(1); rev <= records && err == nil; rev++ {
				err = add(&Record{Rev: rev, Changes: []*Change{{Path: "/a"}}})
			}
			return err
		})
		defer ahead.stop()

		var rev int64
		for steps := range ahead.batches {
			synctest.Wait()
			for _, s := range steps {
				if rev++; s.ends != rev {
					t.Fatalf("revision %d; want %d", s.ends, rev)
				}
			}
		}
		assert.Equal(t, []any{int64(records), nil}, []any{rev, ahead.err})
	})
}
