package main

import (
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// httpCrowd has the cluster's hint about its many sessions. crowd.ts explains what that changes.
type httpCrowd struct{ hintMS, toldMS atomic.Int64 }

func (c *httpCrowd) spread() time.Duration {
	return max(c.hint(), time.Duration(c.toldMS.Load())*time.Millisecond)
}

func (c *httpCrowd) hint() time.Duration { return time.Duration(c.hintMS.Load()) * time.Millisecond }

func (c *httpCrowd) extraTime() time.Duration { return 2 * c.hint() }

func (c *httpCrowd) leastPause() time.Duration {
	half := min(c.extraTime(), httpMaxCrowdPause) / 2
	return half + rand.N(half+1)
}

func (c *httpCrowd) hedgeDelay(lease time.Duration, inDoubt bool, jitter float64) time.Duration {
	if inDoubt {
		return max(0, time.Duration(float64(c.hint())*(1+jitter)/2)-lease/6)
	}
	return time.Duration(jitter * float64(min(c.hint(), lease*3/20)))
}
