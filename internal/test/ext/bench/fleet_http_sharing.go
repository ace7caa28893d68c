package main

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"sync"
)

// httpSharedStream carries the watches of a program, as sharing.ts does.
type httpSharedStream struct {
	httpResumer
	joined chan struct{} // cap 1: the stream has to reopen

	mu      sync.Mutex
	watches []*httpWatch
}

var errReopen = errors.New("the stream has other watches or another node now")

// carry adds a watch, and returns when the stream no longer carries it.
func (s *httpSharedStream) carry(ctx context.Context, w *httpWatch) error {
	w.left = make(chan error, 1)
	s.mu.Lock()
	s.watches = append(s.watches, w)
	if len(s.joined) == 0 {
		s.joined <- struct{}{}
	}
	s.mu.Unlock()
	select {
	case err := <-w.left:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *httpSharedStream) evict(w *httpWatch, why error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watches = slices.DeleteFunc(s.watches, func(other *httpWatch) bool { return other == w })
	w.left <- why
}

// list returns the watches for the next stream.
func (s *httpSharedStream) list() []*httpWatch {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.joined:
	default:
	}
	return slices.Clone(s.watches)
}

func (s *httpSharedStream) awaitJoin(ctx context.Context) {
	select {
	case <-s.joined:
	case <-ctx.Done():
	}
}

// run follows one stream after the other, until ctx ends.
func (s *httpSharedStream) run(ctx context.Context) {
	for ctx.Err() == nil {
		listed := s.list()
		if len(listed) == 0 {
			s.awaitJoin(ctx)
			continue
		}
		switch err := s.followList(ctx, listed); {
		case errors.Is(err, errReopen):
		case isOutage(err):
			s.pause(ctx)
		default:
			for _, w := range listed {
				s.evict(w, err)
			}
		}
	}
}

// followList follows one stream, until it fails or a watch joins.
func (s *httpSharedStream) followList(ctx context.Context, listed []*httpWatch) error {
	body, _ := json.Marshal(map[string]any{"watches": listed}) // it has only texts and numbers
	if err := s.open(ctx, httpRequest{method: "POST", target: "/v1/watches", body: string(body)}); err != nil {
		return err
	}
	var reopener sync.WaitGroup
	defer reopener.Wait()
	ctx, end := context.WithCancelCause(ctx)
	reopener.Go(func() {
		if pauseFor(ctx, httpBatchTime) == nil {
			s.awaitJoin(ctx)
			end(errReopen)
		}
	})

	end(s.follow(ctx, func(ev httpEvent) error {
		i, err := strconv.Atoi(ev.watch)
		if err != nil || listed[i] == nil { // a beat, or a watch that has left
			return nil
		}
		if err := listed[i].take(ev); err != nil {
			s.evict(listed[i], err)
			listed[i] = nil
		}
		return nil
	}))
	return context.Cause(ctx)
}
