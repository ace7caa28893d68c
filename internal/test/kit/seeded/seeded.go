// Package seeded has a generator of random numbers that the goroutines of a test can share. Unlike
// the functions of math/rand, it has a seed.
package seeded

import (
	"math/rand/v2"
	"sync"
	"time"
)

// Rand is a generator that is safe for concurrent use.
type Rand struct{ *rand.Rand }

// New returns the generator of a seed.
func New(seed uint64) Rand { return Rand{rand.New(&lockedSource{pcg: rand.NewPCG(seed, seed)})} }

// Duration returns a time in [0, limit).
func (r Rand) Duration(limit time.Duration) time.Duration {
	return time.Duration(r.Int64N(int64(limit)))
}

// lockedSource has all the state of a Rand.
type lockedSource struct {
	mu  sync.Mutex
	pcg *rand.PCG
}

// Uint64 implements rand.Source.
func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pcg.Uint64()
}
