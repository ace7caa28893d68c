package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// Each watcher receives the changes of all writers. With fewer writers, etcd would be idle at
// times.
const (
	watchers     = 1000
	watchWriters = 64
	watchDir     = "/watched"
	watchRow     = "changes per second to 1,000 watchers"
)

// fanout sends the changes of some writers to many watchers. A writer writes again when all
// watchers have its last change.
type fanout struct {
	watchers int64
	writers  [watchWriters]watchWriter
	received atomic.Int64 // changes, by all watchers together
	ending   atomic.Bool
}

type watchWriter struct {
	number   atomic.Int64 // of its last change
	received atomic.Int64 // how many watchers have that
	complete chan struct{}
}

func newFanout(watchers int64) *fanout {
	f := &fanout{watchers: watchers}
	for i := range f.writers {
		f.writers[i].complete = make(chan struct{}, 1)
	}
	return f
}

// measureWatchers adds how many changes a second many watchers receive, each with a connection
// of its own.
func (b *bench) measureWatchers(ctx context.Context, s *system, add record) error {
	f, following := newFanout(watchers), newGroup(ctx)
	defer following.running.Wait()
	defer following.cancel(nil)
	for i := range watchers {
		c, err := s.dial(ctx, s.addrs[i%len(s.addrs)])
		if err != nil {
			return err
		}
		defer c.Close()
		next, err := c.watch(following.ctx, watchDir)
		if err != nil {
			return fmt.Errorf("watcher %d: %w", i, err)
		}
		following.start(func(context.Context) error { return f.follow(next) })
	}

	writer, err := s.dial(ctx, s.addrs[0])
	if err != nil {
		return err
	}
	defer writer.Close()
	writing := newGroup(following.ctx)
	for i := range f.writers {
		writing.start(func(ctx context.Context) error { return f.write(ctx, writer, i) })
	}
	err = pauseFor(writing.ctx, b.round/4)
	before, begun := f.received.Load(), time.Now()
	err = errors.Join(err, pauseFor(writing.ctx, b.round))
	add(watchRow, float64(f.received.Load()-before)/time.Since(begun).Seconds())
	f.ending.Store(true)
	return errors.Join(err, writing.wait())
}

// follow receives changes until the watch ends.
func (f *fanout) follow(next func() ([][]byte, error)) error {
	for {
		changes, err := next()
		for _, value := range changes {
			if err := f.receive(value); err != nil {
				return err
			}
		}
		if err != nil {
			return err
		}
	}
}

// receive counts a change that a watcher has received. It must be the last one of its writer.
func (f *fanout) receive(value []byte) error {
	w := &f.writers[value[0]]
	if number := int64(binary.BigEndian.Uint64(value[1:])); number != w.number.Load() {
		return fmt.Errorf("%w: change %d of writer %d after %d", errWrong, number, value[0], w.number.Load())
	}
	f.received.Add(1)
	if w.received.Add(1) == f.watchers {
		w.complete <- struct{}{}
	}
	return nil
}

// write makes one change after the other.
func (f *fanout) write(ctx context.Context, c libraryClient, writer int) error {
	w, value := &f.writers[writer], fileValue(0)
	value[0] = byte(writer)
	for !f.ending.Load() {
		w.received.Store(0)
		binary.BigEndian.PutUint64(value[1:], uint64(w.number.Add(1)))
		if err := c.set(ctx, fmt.Sprintf("%s/%02d", watchDir, writer), value); err != nil {
			return err
		}
		select {
		case <-w.complete:
		case <-time.After(answerTime):
			return fmt.Errorf("%d of %d watchers received a change", w.received.Load(), f.watchers)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
