package store

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
)

// BenchmarkApply measures one mutation: a set that overwrites a file, the same with a time and an
// author, one that also deletes the file's link if there is one, a set that fails because the file
// is newer, and transactions that compare one file and set two or sixteen.
func BenchmarkApply(b *testing.B) {
	for _, files := range sizes() {
		s, paths, sets := filled(b, Config{}, files)
		one := applier{s: s, batch: 1}
		one.apply(formatOne())
		for _, kind := range []struct {
			name      string
			mutations [][]byte
		}{
			{"set", sets},
			{"origin", eachPath(paths, func(i int) ([]byte, error) { return setWithOrigin(paths[i]), nil })},
			{"persistent", eachPath(paths, func(i int) ([]byte, error) { return persistentSet(paths[i]) })},
			{"refused", eachPath(paths, func(i int) ([]byte, error) { return EncodeSet(paths[i], nil, 0) })},
			{"txn2", eachPath(paths, func(i int) ([]byte, error) { return EncodeTxn(benchSteps(paths, i, 2)) })},
			{"txn16", eachPath(paths, func(i int) ([]byte, error) { return EncodeTxn(benchSteps(paths, i, 16)) })},
		} {
			for _, batch := range []int{1, 16, 256} {
				b.Run(fmt.Sprintf("of=%s/files=%d/batch=%d", kind.name, files, batch), func(b *testing.B) {
					applyAll(b, &applier{s: s, batch: batch}, kind.mutations)
				})
			}
		}
	}
}

func persistentSet(path string) ([]byte, error) {
	return EncodeStep(&Step{Kind: Set, Path: path, Value: make([]byte, 64), Rev: Clobber, Persistent: true})
}

// eachPath returns one mutation for each of the first paths.
func eachPath(paths []string, encode func(i int) ([]byte, error)) (mutations [][]byte) {
	for i := range min(len(paths), 10_000) {
		m, err := encode(i)
		if err != nil {
			panic(err)
		}
		mutations = append(mutations, m)
	}
	return mutations
}

// benchSteps compares file i, and sets the n files after it.
func benchSteps(paths []string, i, n int) []Step {
	steps := []Step{{Kind: Check, Path: paths[i], Rev: Clobber}}
	for k := range n {
		steps = append(steps, Step{Kind: Set, Path: paths[(i+k+1)%len(paths)], Value: make([]byte, 64), Rev: Clobber})
	}
	return steps
}

func applyAll(b *testing.B, w *applier, mutations [][]byte) {
	order, i := shuffled(len(mutations)), 0
	b.ReportAllocs()
	start := cpuTime()
	for b.Loop() {
		w.apply(mutations[order[i]])
		if i++; i == len(order) {
			i = 0
		}
	}
	b.ReportMetric(float64(cpuTime()-start)/float64(b.N), "cpu-ns/op")
	w.flush()
}

// BenchmarkCreate creates a file, and deletes the one that it created 1,000 files ago. The history
// is full and short, so that a deleted file's tombstone is gone before the file is created again.
func BenchmarkCreate(b *testing.B) {
	const history, names, ago = 4_000, 1 << 14, 1_000
	for _, files := range sizes() {
		s, _, _ := filled(b, Config{History: history}, files)
		var sets, dels [names][]byte
		for to, i := range shuffled(names) {
			path := fmt.Sprintf("/bench/%07d-%d", to*files/names, i)
			sets[i], dels[i] = set(path), del(path)
		}

		b.Run(fmt.Sprintf("files=%d/batch=256", files), func(b *testing.B) {
			w, i := applier{s: s, batch: 256}, 0
			one := func() {
				w.apply(sets[i%names])
				w.apply(dels[(i+names-ago)%names])
				i++
			}
			for range history {
				one()
			}
			b.ReportAllocs()
			for b.Loop() {
				one()
			}
			w.flush()
		})
	}
}

// BenchmarkTrim overwrites files with a full history of 1,000 changes, so that each change drops
// one.
func BenchmarkTrim(b *testing.B) {
	for _, files := range sizes() {
		s, _, sets := filled(b, Config{History: 1_000}, files)
		w := &applier{s: s, batch: 16}
		for i := range 2_000 {
			w.apply(sets[i%files])
		}
		w.flush()
		b.Run(fmt.Sprintf("files=%d/batch=16", files), func(b *testing.B) { applyAll(b, w, sets) })
	}
}

// BenchmarkMemory reports the heap of 100,000 files and a full history. The changes have no time
// and author, or both.
func BenchmarkMemory(b *testing.B) {
	if testing.Short() {
		b.Skip("takes a second")
	}
	for name, encode := range map[string]func(path string) []byte{"plain": set, "origin": setWithOrigin} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				before := liveHeap()
				s, paths, _ := filled(b, Config{}, 100_000)
				r := rand.New(rand.NewPCG(1, 2))
				w := applier{s: s, batch: 1}
				w.apply(formatOne())
				for range 2 * defaultHistory {
					w.apply(encode(paths[r.IntN(len(paths))]))
				}
				b.ReportMetric(float64(liveHeap()-before)/1e6, "MB")
				runtime.KeepAlive(s)
			}
		})
	}
}

func liveHeap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// BenchmarkDelRange deletes all files of a directory at once. The time is for one file.
func BenchmarkDelRange(b *testing.B) {
	for _, files := range sizes() {
		b.Run(fmt.Sprintf("files=%d", files), func(b *testing.B) {
			m, err := EncodeTxn([]Step{{Kind: DelRange, Path: "/bench", Rev: Clobber}})
			if err != nil {
				b.Fatal(err)
			}

			var took int64
			for b.Loop() {
				b.StopTimer()
				s, _, _ := filled(b, Config{}, files)
				one := applier{s: s, batch: 1}
				one.apply(formatOne())
				start := cpuTime()
				b.StartTimer()
				one.apply(m)
				took += cpuTime() - start
			}
			b.ReportMetric(float64(took)/float64(b.N*files), "cpu-ns/file")
		})
	}
}
