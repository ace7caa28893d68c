package sim

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
)

// Params are the parameters of a schedule. Durations are virtual nanoseconds.
type Params struct {
	Seed    uint64
	Alpha   int64
	Members int   // of the last initial config
	Extra   int   // other nodes: followers, or members of earlier configs
	History int   // configs that change within the first alpha seqns
	Base    int64 // the lowest initial revision; high as in a restored cluster

	Fill, Timeout  int64
	ReadLease      int64 // the length of a read lease; 0: by Fill; negative: no read leases
	PreferReads    bool  // as in consensus.Config
	LeaseIdle      int64 // as in consensus.Config
	Rests          bool  // see consensus.Machine.AllowRest
	Uneven         bool  // Fill and ReadLease are shorter on some nodes
	LogBytes       int64
	LogSeqns       int64
	Changes        int // that a store keeps
	MaxInflight    int64
	TickLo, TickHi int64
	Skew           float64 // a clock's rate is within 1 +- Skew
	Edge           bool    // the rate is at one of the two limits
	Busy           float64 // the probability that a node's loop collects inputs, up to BusyMax
	BusyMax        int64

	DelayLo, DelayHi int64 // of a packet
	Far              float64
	FarMax           int64 // the probability and the length of a much longer delay
	Loss, Double     float64
	Split            float64 // the probability that each message of a packet is sent separately
	Transfer         int64   // the longest time that a snapshot takes
	Ordered          bool    // packets arrive in the order in which they were sent, as with TCP
	Sites            int     // the nodes are at so many sites; 0: all are at the same one
	Ways             ways    // the time between two sites, which is added to the delay of a packet
	FifthWays        waysOf  // the same between a fifth site and each of the first four

	FaultTime  int64   // the time with faults
	FaultEvery int64   // the average time between two faults
	FaultSpan  int64   // the longest duration of a fault
	Sluggish   bool    // a node is slow for so long that it passes its clients' writes on
	Weights    [26]int // how often each kind of fault comes, but for those below
	Stutters   int     // the same of nodes that are stopped and continued many times
	Sways      int     // and of nodes that change between quick and slow

	SnapshotsBelowVotes int // how often a member gets a snapshot that ends below its votes
	Retirements         int // how many nodes retire, abstain and end

	Forge    float64 // the probability that a node that is no member answers for a member
	Stranger bool    // a process outside the cluster sends random messages

	Keys      int
	Ops       int // proposals and reads while there are faults
	OpEvery   int64
	Pad       int     // the largest number of additional bytes in a mutation
	PRead     float64 // the share of reads
	PCAS      float64 // the share of conditional writes among the writes
	PDel      float64 // the share of deletions among the writes
	PSteps    float64 // the share of transactions with several steps among the writes
	PDirect   float64 // the share of reads that use a read lease without the machine
	Burst     int     // the largest number of operations that start together
	Watchers  int
	PChase    float64 // the probability of a read at another node right after an acknowledged write
	PHeldBack float64 // the probability that an operation goes to a node with a fault
	MaxSteps  int     // without ticks; more of them mean that messages multiply; 0: no limit
	Quiet     bool    // at the end, check that the log does not grow without load
}

// always is a LeaseIdle with which members request read leases all the time.
const always = math.MaxInt64

const (
	us = int64(time.Microsecond)
	ms = int64(time.Millisecond)
)

// pick returns one of the choices.
func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// span returns a duration in [lo, hi].
func span(r *rand.Rand, lo, hi int64) int64 {
	if hi <= lo {
		return lo
	}
	return lo + r.Int64N(hi-lo+1)
}

func chance(r *rand.Rand, p float64) bool { return p > 0 && r.Float64() < p }

// Draw returns the parameters for a seed.
func Draw(seed uint64) Params {
	r := rand.New(rand.NewPCG(seed, 1))
	p := Params{
		Seed:    seed,
		Members: pick(r, 3, 3, 3, 3, 3, 3, 3, 1, 2, 4, 5, 5, 6, 7),
		Extra:   pick(r, 0, 0, 1, 1, 2),
		Fill:    span(r, 8*ms, 40*ms),
		Timeout: span(r, 80*ms, 320*ms),
		TickLo:  2 * ms, TickHi: 5 * ms,
		Skew: pick(r, 0, consensus.ClockError/5, consensus.ClockError, consensus.ClockError), Edge: chance(r, 0.6),
		Quiet: chance(r, 0.1), MaxSteps: 200000,
	}

	p.Uneven = chance(r, 0.15)
	if chance(r, 0.05) {
		p.TickLo, p.TickHi = 100*us, 300*us
	}

	p.drawWindow(r)
	p.drawNetwork(r)
	p.drawFaults(r)
	p.drawLoad(r)
	p.drawSites(r)
	p.drawSluggish(r)
	p.Base = pick[int64](r, 0, 0, 0, 1e15, 1<<53-2000)
	p.PSteps = pick(r, 0, 0, 0, 0.3)
	p.LeaseIdle = pick(r, 0, 0, span(r, p.Fill/8, 4*p.Fill), int64(always))
	p.drawSnapshotsBelowVotes(r)
	p.drawRetirements(r)
	p.drawRegions(r)
	return p
}

// mostMembers returns the size up to which the configs of a schedule grow.
func (p *Params) mostMembers() int { return max(5, p.Members) }

// drawWindow draws alpha. It is usually small, so that configs change while entries that they
// affect are open.
func (p *Params) drawWindow(r *rand.Rand) {
	p.Alpha = max(4, int64(2*p.Members+1+r.IntN(4)))
	switch {
	case chance(r, 0.06):
		p.Alpha = 1024
	case chance(r, 0.12):
		p.Alpha = 64
	case chance(r, 0.4):
		p.History = 1 + r.IntN(int(min(p.Alpha, 6)))
		p.Extra += r.IntN(3)
	}

	p.ReadLease = pick(r, 0, 0, 0, span(r, p.Fill/8, p.Fill), p.Fill, -1)
	p.LogBytes = pick[int64](r, 0, 0, 1<<20, 400, 2000)
	p.LogSeqns = pick(r, 0, 0, p.Alpha, 3*p.Alpha)
	p.Changes = pick(r, 1, 4, 20, 200)
	p.MaxInflight = pick[int64](r, 0, 0, 200, 2000)
}

func (p *Params) drawNetwork(r *rand.Rand) {
	p.DelayLo = span(r, 20*us, 500*us)
	p.DelayHi = p.DelayLo + span(r, 0, pick(r, ms/5, 2*ms, 8*ms))
	if chance(r, 0.15) {
		p.DelayLo, p.DelayHi = 10*us, 50*us
	}
	if chance(r, 0.3) {
		p.Far, p.FarMax = r.Float64()*0.05, span(r, 5*ms, 60*ms)
	}
	if chance(r, 0.4) {
		p.Loss = r.Float64() * 0.2
	}
	if chance(r, 0.4) {
		p.Double = r.Float64() * 0.2
	}

	if chance(r, 0.5) {
		p.Split = r.Float64()
	}
	p.Transfer = pick(r, 10*ms, 10*ms, 80*ms)
	if chance(r, 0.5) {
		p.Busy, p.BusyMax = r.Float64()*0.5, span(r, 0, 2*ms)
	}
}

// drawRate draws the rate of a clock. Each differs from true time by at most Skew, so two of them
// may differ by twice ClockError. The margins of a read lease, one at its holder and one at its
// grantor, are just sufficient for that.
func (p *Params) drawRate(r *rand.Rand) float64 {
	if p.Edge {
		return 1 + pick(r, -p.Skew, p.Skew, p.Skew)
	}
	return 1 + (2*r.Float64()-1)*p.Skew
}

// drawTimes draws a node's fill and the length of its read leases.
func (p *Params) drawTimes(r *rand.Rand) (fill, readLease int64) {
	if !p.Uneven || chance(r, 0.5) {
		return p.Fill, p.ReadLease
	}
	fill = span(r, p.Fill/2, p.Fill)
	return fill, pick(r, -1, 0, span(r, fill/8, fill))
}

// drawFaults draws a weight for each kind of fault. Many weights are zero, because a schedule with
// many faults of a few kinds finds other mistakes than a mixture of all.
func (p *Params) drawFaults(r *rand.Rand) {
	p.FaultTime = span(r, 50*ms, pick(r, 150*ms, 400*ms))
	p.FaultEvery = span(r, 5*ms, 60*ms)
	p.FaultSpan = span(r, 5*ms, pick(r, 60*ms, 300*ms))
	p.Stranger = chance(r, 0.1)
	if chance(r, 0.15) {
		p.Forge = 0.2
	}
	for kind := range numFaults {
		if chance(r, 0.4) {
			*p.weight(kind) = 1 + r.IntN(8)
		}
	}
}

// thinFaults lowers the weights of all faults, and leaves out those with a low one.
func (p *Params) thinFaults() {
	for kind := range numFaults {
		*p.weight(kind) /= 4
	}
}

func (p *Params) drawLoad(r *rand.Rand) {
	p.Keys = 1 + r.IntN(maxKeys)
	p.Ops = 8 + r.IntN(pick(r, 24, 48, 96))
	p.OpEvery = p.FaultTime / int64(p.Ops)
	p.PRead = pick(r, 0.3, 0.5, 0.7)
	p.PCAS = pick(r, 0, 0.2, 0.6)
	p.PDel = pick(r, 0, 0.1, 0.4)
	p.PDirect = pick(r, 0.5, 0.9, 1)
	p.Burst = pick(r, 1, 1, 8)
	p.Watchers = pick(r, 0, 1, 1, 2)
	p.PChase = pick(r, 0, 0.3, 0.8)
	p.PHeldBack = pick(r, 0, 0.3, 0.7)
	if chance(r, 0.2) {
		p.Pad = 100 + r.IntN(400)
	}
}

// fifthSite is the number of the last site. Its ways are apart from the others, because the type of
// Params.Ways is released.
const fifthSite = 4

// ways contains the time from each of the first four sites to each other one.
type ways [fifthSite][fifthSite]int64

// waysOf contains the time between one site and each of the first four.
type waysOf [fifthSite]int64

// drawSites draws at how many sites the nodes are, and how far apart. Some sites are so far from
// the others that an answer takes longer than fill.
func (p *Params) drawSites(r *rand.Rand) {
	p.Ordered = chance(r, 0.5)
	if !chance(r, 0.25) {
		return
	}

	p.Sites = 2 + r.IntN(3)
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

// Round trips between regions, in milliseconds: trips[i][j] with j < i.
var (
	threeRegions = [][]int64{{}, {20}, {70, 80}}
	continents   = [][]int64{{}, {70}, {140, 200}}
	fiveRegions  = [][]int64{{}, {12}, {65, 50}, {70, 80, 120}, {145, 135, 100, 200}}
)

// drawRegions puts the nodes of some schedules into regions, whose distances shrink with the fill
// time. These schedules are longer, and often have steady links, so that the members find out which
// of them are far, and act on that during the faults.
func (p *Params) drawRegions(r *rand.Rand) {
	if p.Sluggish || p.Members < 3 || !chance(r, 0.12) {
		return
	}
	trips := pick(r, threeRegions, continents, fiveRegions)
	if p.Members > len(trips) {
		trips = fiveRegions
	}

	p.Fill = span(r, 10*ms, 20*ms)
	p.Sites, p.Ways = len(trips), ways{}
	site := r.Perm(p.Sites)
	for i, row := range trips {
		for j, trip := range row {
			way := trip * ms / 2 * p.Fill / int64(consensus.DefaultFill)
			p.setWay(site[i], site[j], way)
		}
	}
	if chance(r, 0.7) {
		p.DelayLo, p.DelayHi, p.Loss, p.Far = 20*us, p.Fill/32, min(p.Loss, 0.002), min(p.Far, 0.002)
		p.thinFaults()
	}
	p.FaultTime = span(r, 30*p.Fill, 60*p.Fill)
	p.OpEvery = p.FaultTime / int64(p.Ops)
	p.Timeout = max(p.Timeout, 12*p.longestDelay())
	p.PreferReads = chance(r, 0.2)
}

// setWay sets the time between two different sites, in both directions.
func (p *Params) setWay(a, b int, way int64) {
	if max(a, b) == fifthSite {
		p.FifthWays[min(a, b)] = way
		return
	}
	p.Ways[a][b], p.Ways[b][a] = way, way
}

// wayBetween returns the time that a packet takes between the sites of two nodes.
func (p *Params) wayBetween(from, to int) int64 {
	if p.Sites == 0 {
		return 0
	}
	switch from, to = from%p.Sites, to%p.Sites; {
	case max(from, to) < fifthSite:
		return p.Ways[from][to]
	case from != to:
		return p.FifthWays[min(from, to)]
	}
	return 0
}

// longestDelay returns the longest time that a packet takes without faults.
func (p *Params) longestDelay() int64 {
	longest := slices.Max(p.FifthWays[:])
	for _, row := range p.Ways {
		longest = max(longest, slices.Max(row[:]))
	}
	return p.DelayHi + longest
}

// lagTime returns consensus.Config.LagTime, which shrinks with the fill time so that faults reach it.
func (p *Params) lagTime() time.Duration { return time.Duration(32 * p.Fill) }
