package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ha/doozer/proto"
)

func TestJournalMetrics(t *testing.T) {
	dir := t.TempDir()
	r := prometheus.NewRegistry()
	r.MustRegister(journalMetrics(func() *proto.OwnJournal { j := readOwnJournal(dir); return &j })...)
	values := func() map[string]float64 {
		families, err := r.Gather()
		assert.Equal(t, nil, err)
		all := make(map[string]float64)
		for _, f := range families {
			all[f.GetName()] = f.GetMetric()[0].GetGauge().GetValue()
		}
		return all
	}

	none := values()
	assert.Equal(t, 0.0, none["doozerd_own_journal_working"])
	assert.T(t, none["doozerd_own_journal_free_bytes"] > 0)
	write := func(errors string, at time.Time) {
		text := `{"durable_rev": 77, "errors": ` + errors + `, "updated": "` + at.Format(time.RFC3339Nano) + `"}`
		assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, "status.json"), []byte(text), 0o600))
	}

	write("{}", time.Now().Add(time.Hour)) // a slow machine does not make it old
	good := values()
	assert.Equal(t, 1.0, good["doozerd_own_journal_working"])
	assert.Equal(t, 77.0, good["doozerd_own_journal_revision"])
	write(`{"disk": "full"}`, time.Now().Add(time.Hour))
	assert.Equal(t, 0.0, values()["doozerd_own_journal_working"])
	write("{}", time.Now().Add(-time.Minute))
	assert.Equal(t, 0.0, values()["doozerd_own_journal_working"])
}
