package sim

import "math/rand/v2"

// drawRests returns the parameters of a seed for a cluster that rests between its requests and its
// faults. The other schedules are too busy, and most have too slow a network, for a rest.
func drawRests(seed uint64) Params {
	p, r := Draw(seed), rand.New(rand.NewPCG(seed, 2))
	p.Rests, p.Sluggish, p.Sites, p.PreferReads = true, false, 0, false
	p.Fill = span(r, 40*ms, 70*ms)
	p.Timeout = max(p.Timeout, 8*p.Fill)
	p.DelayLo, p.DelayHi, p.Loss, p.Far = 20*us, p.Fill/64, min(p.Loss, 0.002), min(p.Far, 0.002)
	p.BusyMax = min(p.BusyMax, p.Fill/128)
	p.LeaseIdle = span(r, p.Fill/8, 2*p.Fill)

	p.FaultTime = span(r, 60*p.Fill, 120*p.Fill)
	p.FaultEvery = p.FaultTime / span(r, 1, 4)
	p.Ops = min(p.Ops, 24)
	p.OpEvery = p.FaultTime / int64(p.Ops)
	return p
}
