package proto

import (
	"math/bits"
	"slices"
	"sync"
	"unsafe"
)

// A pool has buffers of 2^n bytes, for n in this range.
const (
	leastPooledBits = 7
	mostPooledBits  = 23
)

// bufferPool keeps unused buffers until the garbage collector has run twice. An idle connection
// must not hold a large buffer, and a new one for each large frame costs more in page faults than
// the frame's encryption.
type bufferPool struct {
	// free has one pool for each size. It stores a pointer to a buffer's first byte, because storing a
	// slice would allocate.
	free [mostPooledBits - leastPooledBits + 1]sync.Pool
}

// grow returns the bytes of b in a buffer with room for n more. The caller must not use b afterwards.
// The spare capacity is not cleared, and can hold bytes of another connection.
func (p *bufferPool) grow(b []byte, n int) []byte {
	if cap(b)-len(b) >= n {
		return b
	}
	return p.replace(b, n)
}

func (p *bufferPool) replace(b []byte, n int) []byte {
	size := max(bits.Len(uint(len(b)+n-1)), leastPooledBits)
	if size > mostPooledBits {
		return slices.Grow(b, n)
	}

	first, ok := p.free[size-leastPooledBits].Get().(*byte)
	if !ok {
		first = unsafe.SliceData(make([]byte, 1<<size))
	}
	larger := append(unsafe.Slice(first, 1<<size)[:0], b...)
	p.put(b)
	return larger
}

// put returns a buffer to the pool. Nothing else may still refer to it.
func (p *bufferPool) put(b []byte) {
	if size := bits.Len(uint(cap(b))) - 1; size >= leastPooledBits && size <= mostPooledBits {
		p.free[size-leastPooledBits].Put(unsafe.SliceData(b))
	}
}

// keepSmall empties b for reuse. If b is too large for an idle connection to keep, it goes to the pool,
// and the result is nil.
func (p *bufferPool) keepSmall(b []byte) []byte {
	if cap(b) <= keepBuffer {
		return b[:0]
	}
	p.put(b)
	return nil
}
