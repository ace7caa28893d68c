package btree

import (
	"encoding/binary"
	"slices"
	"strings"
	"sync/atomic"
)

// keyset is the sorted keys of one B-tree node. They never change. For each key it has a tag: the
// eight bytes after the common prefix, as a number. A search reads the small array of tags, and
// then usually a single key.
type keyset struct {
	skip int // the length of the common prefix
	tags []uint64
	keys []string

	extended atomic.Bool // another keyset has appended into the spare capacity of tags and keys
}

// newKeyset keeps keys, which must not be empty and must not be modified later.
func newKeyset(keys []string) *keyset {
	k := &keyset{keys: keys, skip: commonPrefix(keys[0], keys[len(keys)-1])}
	k.tags = make([]uint64, len(keys))
	for i, key := range keys {
		k.tags[i] = keyTag(key[k.skip:])
	}
	return k
}

// search returns the position of key, or the position where it would be inserted.
func (k *keyset) search(key string) (at int, found bool) {
	if first := k.keys[0]; len(key) < k.skip || key[:k.skip] != first[:k.skip] {
		if key < first {
			return 0, false
		}
		return len(k.keys), false
	}

	t := keyTag(key[k.skip:])
	lo, hi := 0, len(k.tags)
	for lo < hi {
		if mid := int(uint(lo+hi) / 2); k.tags[mid] < t {
			lo = mid + 1
		} else {
			hi = mid
		}
	}

	for ; lo < len(k.tags) && k.tags[lo] == t; lo++ {
		if c := strings.Compare(k.keys[lo], key); c >= 0 {
			return lo, c == 0
		}
	}
	return lo, false
}

// insert returns k with key at position at. Keys that arrive in order need no copy. They are appended
// past the end of k's slices, where k does not see them. Only the first such insertion into k may do
// that: several trees can share k, and a second append would overwrite the first.
func (k *keyset) insert(at int, key string) *keyset {
	if !strings.HasPrefix(key, k.keys[0][:k.skip]) {
		return newKeyset(insertAt(k.keys, at, key))
	}
	tag := keyTag(key[k.skip:])
	if at == len(k.keys) && !k.extended.Swap(true) {
		return &keyset{skip: k.skip, tags: append(k.tags, tag), keys: append(k.keys, key)}
	}
	// Reuse the other tags: computing them again would cost a cache miss for each key.
	return &keyset{skip: k.skip, tags: insertAt(k.tags, at, tag), keys: insertAt(k.keys, at, key)}
}

// splitEntry returns the keys of an inner node after its child number at was split. left and right are
// the first keys of the two halves, and right is inserted after position at. The node's first key need
// not be a lower bound, and may exceed right. So if at is 0, left replaces it.
func (k *keyset) splitEntry(at int, left, right string) *keyset {
	keys := insertAt(k.keys, at+1, right)
	if at == 0 {
		keys[0] = left
	}
	return newKeyset(keys)
}

// remove returns k without the key at position at, or nil if that was the last one.
func (k *keyset) remove(at int) *keyset {
	if len(k.keys) == 1 {
		return nil
	}
	return newKeyset(removeAt(k.keys, at))
}

// splitAt returns the keys before position at, and those from it on. Both parts must have keys.
func (k *keyset) splitAt(at int) (left, right *keyset) {
	return newKeyset(slices.Clone(k.keys[:at])), newKeyset(slices.Clone(k.keys[at:]))
}

func commonPrefix(a, b string) int {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// keyTag returns the first eight bytes of s as a number with the same order. Shorter strings end
// with zeros, which no path contains.
func keyTag(s string) uint64 {
	if len(s) >= 8 {
		return binary.BigEndian.Uint64([]byte(s[:8]))
	}
	var b [8]byte
	copy(b[:], s)
	return binary.BigEndian.Uint64(b[:])
}
