package store

import "unsafe"

// A View, or a list of events, keeps values in memory after the history has dropped them. This file
// estimates that memory in constant time: nothing can keep more than it refers to, nor more
// than the history has dropped since.

// Kept describes what a View or a list of events refers to. Equal values stand for the same memory. The
// zero Kept refers to nothing.
type Kept struct {
	Own int64 // bytes that nothing else shares, such as the list of events itself

	rev     int64
	bytes   int64 // the most bytes of the store that stay in memory
	dropped int64 // history.dropped at the time, or ofOtherStore
}

// ofOtherStore marks a view of another store, such as one with old files from a journal.
const ofOtherStore = -1

// KeptByView describes a view, which may be of another store, or the zero View.
func (s *Store) KeptByView(v View) Kept {
	if v.st == nil {
		return Kept{}
	}
	k := Kept{rev: v.st.applied, bytes: v.st.size(), dropped: ofOtherStore}
	if v.pages == &s.pages {
		k.bytes += s.cfg.HistoryBytes + v.st.hist.chunkSlack() // the first is the rest of the view's epoch
		k.dropped = v.st.hist.dropped
	}
	return k
}

// size returns about how much memory the tree and its history take.
func (st *state) size() int64 { return st.tree.bytes + st.tree.bytes/10 + st.hist.bytes }

// smallEvents is the memory of a list of events that is not worth counting.
const smallEvents = 32 << 10

// KeptBy describes events that Next has just returned. It returns the zero Kept for a few small events.
func (w *Watch) KeptBy(events []Event) Kept {
	k := Kept{Own: int64(len(events)) * int64(unsafe.Sizeof(Event{}))}
	for i := range events {
		e := &events[i]
		k.bytes += int64(len(e.Path) + len(e.Value) + len(e.Fields))
		if p := e.Previous; p != nil {
			k.bytes += int64(len(p.Path) + len(p.Value) + len(p.Fields))
			k.Own += int64(unsafe.Sizeof(*p))
		}
	}
	if k.Own+k.bytes < smallEvents {
		return Kept{}
	}
	k.rev, k.dropped = events[0].Seqn, w.store.now.Load().hist.dropped
	return k
}

// OldBytes returns, for each element of list, its part of the memory that the list keeps and the store no
// longer needs. Kept.Own is not included.
func (s *Store) OldBytes(list []Kept) []int64 { return oldBytes(list, s.now.Load().hist.dropped) }

func oldBytes(list []Kept, dropped int64) []int64 {
	alone := func(k Kept) int64 {
		if k.dropped == ofOtherStore {
			return k.bytes
		}
		return min(k.bytes, max(0, dropped-k.dropped))
	}

	// Views of different revisions share most of what they keep. Together they keep no more than what was
	// dropped since the oldest of them began.
	sharers := make(map[Kept]int64)
	var sum, together int64
	for _, k := range list {
		if sharers[k]++; sharers[k] == 1 && k.dropped != ofOtherStore && k.bytes > 0 {
			sum, together = sum+alone(k), max(together, dropped-k.dropped)
		}
	}

	parts := make([]int64, len(list))
	for i, k := range list {
		parts[i] = alone(k) / sharers[k]
		if k.dropped != ofOtherStore && sum > together {
			parts[i] = int64(float64(parts[i]) * float64(together) / float64(sum))
		}
	}
	return parts
}

// Size returns about how many bytes of memory the compiled pattern takes.
func (g Glob) Size() int { return g.pattern.Size() }
