package robustness

import (
	"testing"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// TestRenumber checks what becomes of revisions at, between and around two changes.
func TestRenumber(t *testing.T) {
	changes := []change{{Rev: 10}, {Rev: 20}}
	watchOf := func(start, progress int64) []report.ClientReport {
		return []report.ClientReport{{Watch: []model.WatchOperation{{
			Request:   model.WatchRequest{Revision: start},
			Responses: []model.WatchResponse{{IsProgressNotify: true, Revision: progress}},
		}}}}
	}

	for start, want := range map[int64]int64{-5: -5, 0: 0, 1: 1, 2: 2, 10: 2, 11: 3, 20: 3, 21: 4, 99: 4} {
		recorded := watchOf(start, 20)
		got, err := renumber(recorded, changes)
		assert.Equal(t, nil, err)
		assert.Equal(t, watchOf(want, 3), got)
		assert.Equal(t, watchOf(start, 20), recorded)
	}
	for _, noChange := range []int64{2, 15, 21} {
		_, err := renumber(watchOf(0, noChange), changes)
		assert.NotEqual(t, nil, err)
	}
	_, err := renumber(nil, []change{{Rev: 10}, {Rev: 10}})
	assert.NotEqual(t, nil, err)
}
