package main

import (
	"container/list"
	"context"
	"sync"
	"time"
)

const (
	// slowRequest is how long a large request may hold memory before it is canceled in favor of a newer
	// request that needs the memory.
	slowRequest        = 10 * time.Second
	budgetPollInterval = 20 * time.Millisecond
)

// bodyBudget limits the memory for large requests. A request is charged only for the bytes that have
// arrived, so a stalled upload holds little, and is evicted if others need its memory. The oldest
// request may exceed the limit. Otherwise partly received requests could deadlock.
type bodyBudget struct {
	limit int // the total budget, in bytes

	mu     sync.Mutex
	used   int
	shares list.List // the *bodyShare of each large request, oldest first
}

// bodyShare is the part of a bodyBudget that one request has reserved.
type bodyShare struct {
	evict func() // evict cancels the request. It is called with bodyBudget.mu held, and never after release.

	place *list.Element // the element in bodyBudget.shares; nil while nothing is reserved
	bytes int
	begun time.Time
}

// grow waits until it can raise the reservation of s to the given total of bytes. s.evict must cancel
// ctx.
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
	if ctx.Err() != nil { // The request has ended, and may already have released s, so a new reservation would leak.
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
