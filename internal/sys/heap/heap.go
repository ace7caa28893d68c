// Package heap sets how much garbage a server may hold, and returns the memory of a burst to the system.
//
// By default Go lets the heap double between two collections. But a collection takes time only for
// memory with pointers, and the values of files contain none. So a heap of large values can be collected
// sooner at no higher cost for each allocated byte. Go also keeps garbage for up to two minutes after a
// burst, and never returns the headroom by which the heap may grow.
package heap

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

// Pace adjusts the garbage collector of the process each second, until ctx ends. It does nothing if
// an operator has set GOGC. A memory limit applies in addition.
func Pace(ctx context.Context) { pace(ctx, 0) }

// PaceRarely is Pace for a process that allocates much and keeps little. Under load it allows up to
// headroom bytes of garbage, in order to collect only every few seconds.
func PaceRarely(ctx context.Context, headroom uint64) { pace(ctx, headroom) }

func pace(ctx context.Context, rareHeadroom uint64) {
	if os.Getenv("GOGC") != "" {
		return
	}
	defer debug.SetGCPercent(usualPercent)

	p := pacer{percent: usualPercent, rareHeadroom: rareHeadroom}
	for wait.Tick(ctx, time.Second) {
		before := p.percent
		release := p.addSample(readSample())
		if p.percent != before {
			debug.SetGCPercent(p.percent)
		}
		if release {
			runtime.GC() // a sync.Pool keeps its items through one collection
			debug.FreeOSMemory()
		}
	}
}

func readSample() sample {
	m := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/scan/total:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
	}
	metrics.Read(m)
	return sample{live: m[0].Value.Uint64(), scanned: m[1].Value.Uint64(), allocated: m[2].Value.Uint64()}
}
