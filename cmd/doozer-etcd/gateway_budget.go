package main

import (
	"container/list"
	"context"
	"sync"
	"time"
)

const (
	slowRequest        = 10 * time.Second // an older request is evicted when a later one needs its memory
	budgetPollInterval = 20 * time.Millisecond
)

// bodyBudget limits the memory for large requests. Each pays for the bytes that have arrived, so a
// stalled upload holds little, and it is evicted when that is needed. The oldest request may exceed
// the limit. Otherwise requests that have half arrived would wait for each other.
type bodyBudget struct {
	limit int // bytes

	mu     sync.Mutex
	used   int
	shares list.List // of *bodyShare, the oldest first
}

// bodyShare is the memory of one request.
type bodyShare struct {
	evict func() // ends the request; called with the budget's lock, and never after release

	place *list.Element // nil: it has no memory
	bytes int
	begun time.Time
}

// grow waits until a share has so many bytes. ctx has to end with its eviction.
func (b *bodyBudget) grow(ctx context.Context, s *bodyShare, bytes int) error {
	for !b.tryGrow(ctx, s, bytes) {
		select {
		case <-time.After(budgetPollInterval):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (b *bodyBudget) tryGrow(ctx context.Context, s *bodyShare, bytes int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if ctx.Err() != nil { // the last release may be over
		return false
	}
	if s.place == nil {
		s.place, s.begun = b.shares.PushBack(s), time.Now()
	}

	for b.used-s.bytes+bytes > b.limit && b.shares.Front() != s.place {
		oldest := b.shares.Front().Value.(*bodyShare)
		if time.Since(oldest.begun) < slowRequest {
			return false
		}
		oldest.evict()
		b.releaseLocked(oldest)
	}
	b.used += bytes - s.bytes
	s.bytes = bytes
	return true
}

// release frees the memory of a share, which can then be used for another request.
func (b *bodyBudget) release(s *bodyShare) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.releaseLocked(s)
}

func (b *bodyBudget) releaseLocked(s *bodyShare) {
	if s.place != nil {
		b.shares.Remove(s.place)
		b.used -= s.bytes
		s.place, s.bytes = nil, 0
	}
}
