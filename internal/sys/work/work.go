// Package work counts the steps of the code whose running time depends on a request, so that tests can
// bound that time without a clock. Package internal/test/kit/worktest reads the counts. Without a test,
// a call of Count is one load and one branch.
//
// A step takes some nanoseconds. Each loop whose length a client controls, by its request or by its files
// and watches, has to call Count, unless each round calls a function that does. Loops that pass once over
// the bytes of a request need not.
package work

import "sync/atomic"

// The steps of the operations that wait for the memory.
const (
	Visit  = 4  // reads one file, one change of the history or one node of a trie, or notifies one watch
	Search = 32 // finds a key in a B-tree; also add Bytes of the key
)

// Bytes returns the steps of comparing, copying or hashing n bytes at once.
func Bytes(n int) int { return n / 32 }

var observer atomic.Pointer[func(steps int)]

// Count reports steps that the calling goroutine has taken.
func Count(steps int) {
	if f := observer.Load(); f != nil {
		(*f)(steps)
	}
}

// Observe makes each Count in the process call f, until stop is called. It panics if there already is an
// observer.
func Observe(f func(steps int)) (stop func()) {
	if !observer.CompareAndSwap(nil, &f) {
		panic("work: two tests count steps at once")
	}
	return func() { observer.Store(nil) }
}
