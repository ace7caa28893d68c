package main

import (
	"testing"

	"github.com/bmizerany/assert"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ha/doozer/proto"
)

func TestJournalMetrics(t *testing.T) {
	own := &proto.OwnJournal{Rev: 77, Free: 5e9}
	r := prometheus.NewRegistry()
	r.MustRegister(journalMetrics(func() *proto.OwnJournal { return own })...)
	values := func() map[string]float64 {
		families, err := r.Gather()
		assert.Equal(t, nil, err)
		all := make(map[string]float64)
		for _, f := range families {
			all[f.GetName()] = f.GetMetric()[0].GetGauge().GetValue()
		}
		return all
	}

	assert.Equal(t, map[string]float64{
		"doozerd_own_journal_working":    1,
		"doozerd_own_journal_revision":   77,
		"doozerd_own_journal_free_bytes": 5e9,
	}, values())
	own.Problem = "full"
	assert.Equal(t, 0.0, values()["doozerd_own_journal_working"])
}
