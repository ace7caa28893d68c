package clientfile

import (
	"fmt"
	"os"
	"slices"
	"sync/atomic"
)

// Source is the client file of a running program, which can be replaced or deleted at any time. Any
// goroutine may use it.
type Source struct {
	First  *File // the content when the program started
	latest atomic.Pointer[File]
}

// NewSource returns the source of a file from Read.
func NewSource(first *File) *Source {
	s := &Source{First: first}
	s.latest.Store(first)
	return s
}

// Reload reads the client file again, and returns its content. If the file is unreadable, invalid or for
// another cluster, Reload returns the last good content, and ignored says why. A pipe is not read again.
func (s *Source) Reload() (_ *File, ignored error) {
	last := s.latest.Load()
	if info, err := os.Stat(last.Path); err != nil || !info.Mode().IsRegular() {
		return last, err
	}
	f, err := readAfter(last, last.Path)
	if err != nil {
		return last, err
	}
	if !f.continues(last) {
		return last, fmt.Errorf("the client file %s is for another cluster now", f.Path)
	}
	s.latest.CompareAndSwap(last, f)
	return f, nil
}

// LatestAddr returns the client file's current node list if addr is the list that the file had when the
// program started. Otherwise it returns addr. s may be nil.
func (s *Source) LatestAddr(addr string) string {
	if s == nil || addr != s.First.Addr() {
		return addr
	}
	f, _ := s.Reload() // the clients log Reload's error elsewhere
	return f.Addr()
}

// continues reports whether f can be a later version of old: both have TLS or neither has, and
// they share a CA or an address. The secret of another cluster must not reach this one.
func (f *File) continues(old *File) bool {
	known := slices.Concat(old.CAs, old.Nodes)
	return (len(f.CAs) == 0) == (len(old.CAs) == 0) &&
		slices.ContainsFunc(slices.Concat(f.CAs, f.Nodes), func(s string) bool { return slices.Contains(known, s) })
}
