// Package handles assigns numeric keys to requests. Consensus uses the key to report that a request has
// finished.
package handles

// Table keeps values under numeric keys. It uses a key again after its value was taken.
type Table[T any] struct {
	items []T
	free  []uint32
	n     int // number of values in the table
}

// Put adds a value, and returns its key.
func (t *Table[T]) Put(v T) (key uint64) {
	t.n++
	if k := len(t.free); k > 0 {
		i := t.free[k-1]
		t.free = t.free[:k-1]
		t.items[i] = v
		return uint64(i)
	}
	t.items = append(t.items, v)
	return uint64(len(t.items) - 1)
}

// Take removes and returns the value of a key. It may be called only once for each Put.
func (t *Table[T]) Take(key uint64) T {
	var zero T
	v := t.items[key]
	t.items[key] = zero
	t.free = append(t.free, uint32(key))
	t.n--
	return v
}

// At returns the value of a key that was not taken yet. The pointer is valid until the next Put.
func (t *Table[T]) At(key uint64) *T { return &t.items[key] }

// Len returns the number of values.
func (t *Table[T]) Len() int { return t.n }

// Slots returns all values by their keys, and the zero value for each free key.
func (t *Table[T]) Slots() []T { return t.items }
