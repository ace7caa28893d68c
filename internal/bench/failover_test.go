package main

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

func planTestOnsets() (runs []*onsetRun) {
	for _, a := range failures() {
		runs = append(runs, (&bench{build: build{name: doozerColumn}, progress: io.Discard}).planOnset(a, nil)...)
	}
	return runs
}

func TestDoozerFailsAloneAndEtcdClustersTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs, begun := planTestOnsets(), time.Now()
		assert.Equal(t, nil, runs[0].ready(t.Context()))
		assert.Equal(t, time.Duration(0), time.Since(begun))
		time.AfterFunc(time.Minute, func() { _ = runs[2].ready(t.Context()) })
		assert.Equal(t, nil, runs[1].ready(t.Context()))
		assert.Equal(t, time.Minute, time.Since(begun))
	})
}

func TestFailuresHitTheirLinksAndEnd(t *testing.T) {
	want := map[string]string{"dropped": "02 12 20 21 23 32", "deaf": "02 12 32", "isolated": "02 12 20 21"}
	for _, a := range failures()[2:] {
		synctest.Test(t, func(t *testing.T) {
			r, result := new(bench).newSickRun(spreadEtcd{}, 3, 2), make(chan error, 1)
			ctx, cure := context.WithCancel(t.Context())
			go func() { result <- a.cause(ctx, r) }()
			synctest.Wait()
			assert.Equal(t, want[a.name], disturbedLinks(r), a.name)
			time.Sleep(cutTime)
			assert.Equal(t, "", disturbedLinks(r), a.name)
			cure()
			assert.Equal(t, nil, <-result)
		})
	}
}

func TestOnsetCountsCallsAndRepeatedWrites(t *testing.T) {
	r, figures := planTestOnsets()[0], &table{columns: []string{onsetTitle}, goals: onsetGoals()}
	r.onset = time.UnixMilli(1000)
	r.calls["Go"] = []call{{999, 900, "a", ""}, {1001, 5, "b", ""}, {2000, 500, "c", "outcome unknown"}}
	r.calls["Python"] = []call{{2000, 500, "", ""}}
	assert.Equal(t, nil, r.countWrites(func() ([][]byte, error) { return bytes.Fields([]byte("b a b end")), nil }))
	assert.Equal(t, nil, r.checkWrites())

	r.addCalls(figures)
	for _, row := range []string{"ms: killed | 500 | 500 |", "calls: killed | 1 | 0 |", "twice: killed | 1 | 0 |"} {
		require.Contains(t, figures.String(), row)
	}
	figures.columns = append(figures.columns, "TypeScript")
	assert.Equal(t, 3, strings.Count(figures.checkGoals(), "goal MISSED"))
	assert.Equal(t, 3, strings.Count(figures.checkGoals(), "goal met"))

	delete(r.happened, "a")
	require.ErrorIs(t, r.checkWrites(), errWrong)
}

func TestOnsetCountsLocks(t *testing.T) {
	r, figures := planTestOnsets()[0], &table{columns: []string{balancerTitle}}
	r.onset = time.UnixMilli(1000)
	r.calls["Go"] = []call{{Ended: 1001, Millis: 5}}
	r.locks["Go"] = []call{{Ended: 999, Millis: 900}, {Ended: 2000, Millis: 700}, {Ended: 3000, Error: "lost"}}
	r.addCalls(figures)
	for _, row := range []string{"release, ms: killed | 700 |", "locks: killed | 1 |", "calls: killed | 0 |"} {
		require.Contains(t, figures.String(), row)
	}
}

func TestSlowdownRefersToWritesWithAllAddresses(t *testing.T) {
	measure := func(title string, calls, locks []call) *table {
		r, figures := planTestOnsets()[0], &table{columns: []string{title}}
		for _, language := range clientLanguages() {
			r.calls[language], r.locks[language] = calls, locks
		}
		r.addCalls(figures)
		return figures
	}
	direct := measure(onsetTitle, []call{{Millis: 100, Value: "a"}, {Millis: 250}}, []call{{Millis: 150}})
	balanced := measure(balancerTitle, []call{{Millis: 900, Value: "a"}}, []call{{Millis: 1100}})
	direct.addSlowdown(direct, mostSlowdownWithAllAddrs)
	balanced.addSlowdown(direct, mostSlowdownBehindBalancer)
	assert.Equal(t, 3, strings.Count(direct.checkGoals(), "at most 3, and it is 2.5\n"))
	assert.Equal(t, 3, strings.Count(balanced.checkGoals(), "at most 10, and it is 11\n"))
}

func TestIdleWaitsCountFromOnset(t *testing.T) {
	r := planTestOnsets()[0]
	figures := r.bench.newIdleTable(idleTitle, idleGoal)
	r.onset = time.UnixMilli(1000)
	r.calls["Go"], r.locks["Go"] = []call{{Ended: 5010}, {Ended: 1200}}, []call{{Ended: 1300}}
	r.calls["Python"], r.locks["Python"] = []call{{Ended: 999}}, []call{{Ended: 1100, Error: "lost"}}
	r.addWaits(figures)
	for _, row := range []string{"current, ms: killed | 4,010 | 0 |", "ms: killed | 300 | 100 |", "killed | 0 | 2 |"} {
		require.Contains(t, figures.String(), row)
	}
	assert.Equal(t, 2, strings.Count(figures.checkGoals(), "goal MISSED"))
}
