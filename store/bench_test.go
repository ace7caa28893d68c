package store

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
)

// The benchmarks encode their mutations before they start, so that they measure the store alone.
// Those with a long setup are skipped with -short.

// sizes returns the numbers of files to measure with.
func sizes() []int {
	if testing.Short() {
		return []int{1_000}
	}
	return []int{1_000, 100_000, 1_000_000}
}

// filled returns a store with n files in one directory, their paths, and the mutations that created
// them.
func filled(b testing.TB, cfg Config, n int) (s *Store, paths []string, sets [][]byte) {
	s, err := New(cfg)
	if err != nil {
		b.Fatal(err)
	}
	w := applier{s: s, batch: 256}
	for i := range n {
		paths = append(paths, fmt.Sprintf("/bench/%07d", i))
		sets = append(sets, set(paths[i]))
		w.apply(sets[i])
	}
	w.flush()
	return s, paths, sets
}

func set(path string) []byte {
	m, err := EncodeSet(path, make([]byte, 64), Clobber)
	if err != nil {
		panic(err)
	}
	return m
}

// setWithOrigin is set with as many bytes of fields as a time and an author take.
func setWithOrigin(path string) []byte {
	m, err := encodeOne(kindSet, path, make([]byte, 17), make([]byte, 64), Clobber)
	if err != nil {
		panic(err)
	}
	return m
}

// formatOne returns the mutation after which the tree has format 1.
func formatOne() []byte {
	m, err := EncodeSet("/ctl/format", []byte("1"), Clobber)
	if err != nil {
		panic(err)
	}
	return m
}

func del(path string) []byte {
	m, err := EncodeDel(path, Clobber)
	if err != nil {
		panic(err)
	}
	return m
}

// applier applies mutations in batches.
type applier struct {
	s       *Store
	batch   int
	entries []Entry
	results []error
	at      int64 // the last revision; 0 before the first
}

func (w *applier) apply(m []byte) {
	if w.at == 0 {
		w.at = w.s.View().Applied()
	}
	w.at++
	if w.entries = append(w.entries, Entry{w.at, m}); len(w.entries) == w.batch {
		w.flush()
	}
}

func (w *applier) flush() {
	w.results = w.s.Apply(w.entries, w.at, w.results[:0])
	w.entries = w.entries[:0]
}

// shuffled returns the numbers below n in a fixed random order.
func shuffled(n int) []int { return rand.New(rand.NewPCG(1, 2)).Perm(n) }

// cpuTime returns the CPU time of the process in nanoseconds, garbage collection included. It is
// steadier than the clock on a busy machine.
func cpuTime() int64 {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return u.Utime.Nano() + u.Stime.Nano()
}
