package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ha/doozer/proto"
)

func TestJournalMetrics(t *testing.T) {
	own := &proto.OwnJournal{Rev: 77, Free: 5e9, DroppedLogLines: 4}
	own.Verification = proto.Verification{Verified: time.Unix(900, 0), Oldest: 7, Damaged: 2, Repairs: 3}
	own.Syncs.Add(time.Second / 2)
	list, err := os.ReadFile("../../doc/prometheus/metrics.txt")
	assert.Equal(t, nil, err)
	r := prometheus.NewRegistry()
	r.MustRegister(journalMetrics(func() *proto.OwnJournal { return own })...)
	values := func() map[string]float64 {
		families, err := r.Gather()
		assert.Equal(t, nil, err)
		all := make(map[string]float64)
		for _, f := range families {
			all[f.GetName()] = f.GetMetric()[0].GetGauge().GetValue() + f.GetMetric()[0].GetCounter().GetValue() +
				f.GetMetric()[0].GetHistogram().GetSampleSum()
			line := f.GetName() + " " + strings.ToLower(f.GetType().String()) + " " + f.GetHelp() + "\n"
			assert.T(t, strings.Contains(string(list), line), "doc/prometheus/metrics.txt lacks", line)
		}
		assert.Equal(t, len(all), strings.Count(string(list), "\ndoozerd_own_journal_"))
		return all
	}

	assert.Equal(t, map[string]float64{
		"doozerd_own_journal_working":    1,
		"doozerd_own_journal_revision":   77,
		"doozerd_own_journal_free_bytes": 5e9,

		"doozerd_own_journal_verified_timestamp_seconds": 900,
		"doozerd_own_journal_oldest_revision":            7,
		"doozerd_own_journal_oldest_timestamp_seconds":   0,
		"doozerd_own_journal_damaged_parts":              2,
		"doozerd_own_journal_repairs_total":              3,
		"doozerd_own_journal_sync_duration_seconds":      0.5,
		"doozerd_own_journal_log_dropped_lines_total":    4,
	}, values())
	own.Problem = "full"
	assert.Equal(t, 0.0, values()["doozerd_own_journal_working"])
}
