package consistency

import (
	"fmt"
	"sync"
)

// Keyring names the files that the workers use. The time to check a history can grow exponentially
// with its operations of unknown outcome, so histories must stay short: each file is retired after
// some operations, and a new one takes its place.
type Keyring struct {
	mu   sync.Mutex
	keys [ringSize]key
}

type key struct {
	generation int
	ops        int
	unknown    int
}

// A file is retired after this many operations, or after this many of unknown outcome. Operations
// in progress may add a few.
const (
	maxOps     = 150
	maxUnknown = 4
)

// ringSize is how many files are in use at a time.
const ringSize = 8

// nextFile returns the current file at a place in the ring, for one operation.
func (k *Keyring) nextFile(i int) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := &k.keys[i]
	if now.ops >= maxOps || now.unknown >= maxUnknown {
		*now = key{generation: now.generation + 1}
	}
	now.ops++
	return fmt.Sprintf("%s%d/%d", Tree, i, now.generation)
}

// RetireAll replaces all files by new ones.
func (k *Keyring) RetireAll() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i, now := range k.keys {
		k.keys[i] = key{generation: now.generation + 1}
	}
}

// countUnknown counts an operation of unknown outcome.
func (k *Keyring) countUnknown(i int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.keys[i].unknown++
}

// Tree is the directory of all files of a Keyring. The watchers watch everything below it.
const Tree = "/chaos/keys/"
