package sim

import (
	"math/rand/v2"
	"slices"
)

// maxSites is the largest number of sites in a schedule.
const maxSites = 4

// ways contains the time from each site to each other one.
type ways [maxSites][maxSites]int64

// drawSites draws at how many sites the nodes are, and how far apart. Some sites are so far from the others that an answer
// takes longer than fill.
func (p *Params) drawSites(r *rand.Rand) {
	p.Ordered = chance(r, 0.5)
	if !chance(r, 0.25) {
		return
	}
	p.Sites = 2 + r.IntN(maxSites-1)
	most := span(r, p.Fill/32, p.Fill*3/4)
	for from := range p.Sites {
		for to := range from {
			way := span(r, 0, most)
			p.Ways[from][to], p.Ways[to][from] = way, way
			if chance(r, 0.1) {
				p.Ways[to][from] = span(r, 0, most) // the way back is another one
			}
		}
	}
	p.Timeout = max(p.Timeout, 12*most)
	p.PreferReads = chance(r, 0.4)
}

// wayBetween returns the time that a packet takes between the sites of two nodes.
func (p *Params) wayBetween(from, to int) int64 {
	if p.Sites == 0 {
		return 0
	}
	return p.Ways[from%p.Sites][to%p.Sites]
}

// longestDelay returns the longest time that a packet takes without faults.
func (p *Params) longestDelay() int64 {
	longest := int64(0)
	for _, row := range p.Ways {
		longest = max(longest, slices.Max(row[:]))
	}
	return p.DelayHi + longest
}
