package heap

import (
	"context"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

func TestHeadroomFollowsCostOfCollection(t *testing.T) {
	for _, c := range []struct {
		name                string
		live, scanned, rate uint64
		want                int
	}{
		{"before the first collection", 0, 0, 0, 100},
		{"small files", 400 * mib, 200 * mib, 50 * mib, 100},
		{"files of 1 kB", 400 * mib, 50 * mib, 50 * mib, 50},
		{"large values", 400 * mib, 2 * mib, 500 * mib, 25},
		{"a small, busy heap", 2 * mib, mib, 100 * mib, 400},
		{"a small, idle heap", 2 * mib, mib / 4, 1000, 100},
	} {
		if got := percentFor(sample{live: c.live, scanned: c.scanned}, c.rate); got != c.want {
			t.Errorf("%s: %d %%, want %d", c.name, got, c.want)
		}
	}
}

func TestMemoryIsReleasedOnceAfterBurst(t *testing.T) {
	seconds := func(n int, rates ...uint64) []uint64 { return slices.Repeat(rates, n) }
	for _, c := range []struct {
		name  string
		live  uint64
		rates []uint64
		want  []int
	}{
		{"a burst", 100 * mib, append(seconds(2, 50*mib), seconds(900, 50_000)...), []int{7}},
		{"a burst above a steady load", 100 * mib, append(seconds(2, 50*mib), seconds(90, 2*mib)...), []int{7}},
		{"a steady load", 100 * mib, seconds(90, 50*mib), nil},
		{"short pauses", 100 * mib, seconds(20, 50*mib, 0, 0, 0, 0), nil},
		{"an idle process", mib, seconds(200, mib/4, 0, 0, 0, 0, 0, 0), nil},
		{"a small burst in a large heap", 1000 * mib, append(seconds(1, 400*mib), seconds(90, 0)...), nil},
	} {
		p, s := pacer{percent: usualPercent}, sample{live: c.live, scanned: c.live / 8}
		var got []int
		for i, rate := range c.rates {
			s.allocated += rate
			if p.addSample(s) {
				got = append(got, i+1)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: released in seconds %v, want %v", c.name, got, c.want)
		}
	}
}

func TestRareCollectionsEndWithLoad(t *testing.T) {
	p, s := pacer{percent: usualPercent, rareHeadroom: 32 * mib}, sample{live: 4 * mib, allocated: 10 * mib}
	if p.addSample(s); p.percent != 800 {
		t.Errorf("under load: %d %%", p.percent)
	}
	for range quietSeconds {
		p.addSample(s)
	}
	if p.percent != usualPercent {
		t.Errorf("after it: %d %%", p.percent)
	}
}

func TestPaceLeavesOperatorsSettingAlone(t *testing.T) {
	for gogc, want := range map[string]uint32{"": 2, "100": 0} {
		t.Setenv("GOGC", gogc)
		var before, after runtime.MemStats
		runtime.KeepAlive(make([]byte, 32*mib))
		runtime.ReadMemStats(&before)
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			Pace(ctx)
		})
		runtime.ReadMemStats(&after)
		if got := after.NumForcedGC - before.NumForcedGC; got != want {
			t.Errorf("GOGC=%s: %d forced collections, want %d", gogc, got, want)
		}
	}
}
