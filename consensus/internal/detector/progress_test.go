package detector

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestProgressIsBoundedAndAboutRight(t *testing.T) {
	var h progress
	const last = 500_000
	for seqn := range int64(last + 1) {
		h.add(seqn, seqn*10*ms)
		assert.T(t, len(h.marks) <= maxMarks, seqn)
	}
	for lacks := int64(2); lacks < last; lacks *= 3 {
		got, want := h.ageOfNext(last-lacks, last*10*ms), (lacks-1)*10*ms
		assert.T(t, got <= want && got >= want*7/10, got, want)
	}
	assert.Equal(t, int64(0), h.ageOfNext(last, last*10*ms))
	assert.Equal(t, []int64{0, last}, []int64{h.seqnAt(-1), h.seqnAt(last * 10 * ms)})
}

func TestStandingLogAddsNoMarks(t *testing.T) {
	var h progress
	for at := range int64(10) {
		h.add(7, at)
	}
	assert.Equal(t, []mark{{7, 0}}, h.marks)
}
