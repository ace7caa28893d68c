package consistency

import (
	"fmt"
	"sync"
)

// Problems are the broken promises that a check found, one in each line.
type Problems []string

// Add adds a line.
func (p *Problems) Add(format string, args ...any) { *p = append(*p, fmt.Sprintf(format, args...)) }

// Notes is a list that is safe for concurrent use.
type Notes[T any] struct {
	mu   sync.Mutex
	list []T
}

// Add appends a note.
func (n *Notes[T]) Add(note T) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.list = append(n.list, note)
}

// Take returns the notes so far, and forgets them.
func (n *Notes[T]) Take() (list []T) {
	n.mu.Lock()
	defer n.mu.Unlock()
	list, n.list = n.list, nil
	return list
}
