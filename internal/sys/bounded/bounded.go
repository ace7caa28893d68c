// Package bounded limits sets whose members come from other programs, such as connections that are
// not identified yet. The oldest members make room for new ones, so a client that fills a set does
// not lock out the clients that follow.
package bounded

import "container/list"

// Set holds values with a total size. The zero Set is empty. It is not safe for concurrent use.
type Set[T comparable] struct {
	byAge  list.List // the elements are *member[T], the oldest first
	places map[T]*list.Element
	size   int
}

type member[T comparable] struct {
	value T
	size  int
}

// Put adds v, or changes its size but not its age. If the total size then exceeds limit, Put
// removes members that are older than v, the oldest first, until the rest fits. It returns the
// removed members. v always stays.
func (s *Set[T]) Put(v T, size, limit int) (removed []T) {
	place := s.places[v]
	if place == nil {
		if s.places == nil {
			s.places = make(map[T]*list.Element)
		}
		place = s.byAge.PushBack(&member[T]{value: v})
		s.places[v] = place
	}
	m := place.Value.(*member[T])
	s.size += size - m.size
	m.size = size
	return s.removeOldest(limit, place)
}

// Trim removes the oldest members until the total size is at most limit, and returns them.
func (s *Set[T]) Trim(limit int) (removed []T) { return s.removeOldest(limit, nil) }

// removeOldest removes the oldest members until the total size is at most limit. It stops before the
// element end, which may be nil.
func (s *Set[T]) removeOldest(limit int, end *list.Element) (removed []T) {
	for first := s.byAge.Front(); s.size > limit && first != end; first = s.byAge.Front() {
		v := first.Value.(*member[T]).value
		s.Remove(v)
		removed = append(removed, v)
	}
	return removed
}

// Remove removes v if it is a member.
func (s *Set[T]) Remove(v T) {
	if place := s.places[v]; place != nil {
		s.size -= s.byAge.Remove(place).(*member[T]).size
		delete(s.places, v)
	}
}

// Size returns the total size of the members.
func (s *Set[T]) Size() int { return s.size }
