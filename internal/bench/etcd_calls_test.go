package main

import (
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestEtcdCallsTakeOnlyTheStepsThatRowsNeed(t *testing.T) {
	for rows, want := range map[string][]string{
		"^get a key$": {"put 100,000 keys, in transactions of 100", "", "get a key"},
		"^renew":      {"", "", "grant a lease, and put a key with it", "renew a lease"},
		"^$":          nil,
	} {
		var got []string
		for _, step := range selectEtcdCallSteps(regexp.MustCompile(rows).MatchString) {
			got = append(got, step.row)
		}
		assert.Equal(t, want, got, rows)
	}
}

func TestAwaitIdleOutlastsBackgroundWork(t *testing.T) {
	for busy, want := range map[time.Duration]time.Duration{0: idleWindow, time.Second: time.Second + idleWindow, time.Hour: idleWithin} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			assert.Equal(t, nil, awaitIdle(t.Context(), func() time.Duration { return min(time.Since(start), busy) / 4 }))
			assert.Equal(t, want, time.Since(start))
		})
	}
}
