package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// This part of the table "neighbours" gives each member a link of limited rate. The polite programs
// hold locks, and know all members. The careless one is the same user.

const (
	limitedLinksPart = "links"
	lostLocksRow     = "locks that were lost at 100 Mbit/s, in all rounds"

	linkCapacity  = 100e6 / 8             // bytes a second
	linkQueue     = 25 * time.Millisecond // packets that would wait longer are lost
	lockHolders   = 12
	carelessConns = 6
	floodTime     = 15 * time.Second // more than two leases
)

// flood is how many writes the careless program keeps open, and their size.
type flood struct{ open, bytes int }

// lockHolder takes a lock with a new session.
type lockHolder interface {
	holdLock(ctx context.Context, path string) (lost <-chan struct{}, err error)
}

func (c doozerClient) holdLock(ctx context.Context, path string) (<-chan struct{}, error) {
	session, err := c.NewSession(ctx)
	if err != nil {
		return nil, err
	}
	lock, err := session.Lock(ctx, path)
	if err != nil {
		return nil, err
	}
	return lock.Done(), nil
}

func (c etcdClient) holdLock(ctx context.Context, path string) (<-chan struct{}, error) {
	session, err := c.newSession(ctx)
	if err != nil {
		return nil, err
	}
	return session.Done(), concurrency.NewMutex(session, path).Lock(ctx)
}

// limitLinks returns a fault that limits what each of the first sites sends, and what it receives.
func limitLinks(sites int) linkFault {
	outbound, inbound := make([]time.Time, sites), make([]time.Time, sites) // when each link is free
	return func(from, to, bytes int) (delay time.Duration, isLost bool) {
		now := time.Now()
		passes := func(freeAt []time.Time, site int) bool {
			if site >= sites {
				return true
			}
			wait := max(freeAt[site].Sub(now), 0) + time.Duration(bytes)*time.Second/linkCapacity
			if wait <= linkQueue {
				freeAt[site], delay = now.Add(wait), max(delay, wait)
			}
			return wait <= linkQueue
		}
		isLost = !passes(outbound, from) || !passes(inbound, to)
		return delay, isLost
	}
}

// measureLimitedLinks measures each flood on a new cluster.
func (n *neighbourhood) measureLimitedLinks(ctx context.Context, system spreadSystem) error {
	ctx, cancel := context.WithTimeout(ctx, neighbourTime)
	defer cancel()
	for _, f := range []flood{{1000, 30_000}, {100, largeBytes}} {
		r := n.newSickRun(system, 3, 0)
		r.ailment.name = limitedLinksPart
		if err := r.runOnCluster(ctx, func(ctx context.Context) error { return n.measureFlood(ctx, r, f) }); err != nil {
			return err
		}
	}
	return nil
}

func (n *neighbourhood) measureFlood(ctx context.Context, r *sickRun, f flood) error {
	var programs []libraryClient
	for range lockHolders + carelessConns {
		c, _, err := r.dialProgram(ctx)
		if err != nil {
			return err
		}
		defer c.Close()
		programs = append(programs, c)
	}
	var locks []<-chan struct{}
	for i, c := range programs[:lockHolders] {
		lost, err := c.(lockHolder).holdLock(ctx, fmt.Sprint(filesDir, "/lock", i))
		if err != nil {
			return err
		}
		locks = append(locks, lost)
	}

	r.fault.Store(new(limitLinks(r.members)))
	defer r.fault.Store(nil)
	var written int64
	n.polite = programs[0].(neighbour)
	times, err := n.writePolitely(ctx, func() error {
		written = f.run(ctx, programs[lockHolders:])
		return nil
	})
	for _, lost := range locks {
		select {
		case <-lost:
			n.lost.locks.Add(1)
		default:
		}
	}

	size := humanize.SI(float64(f.bytes), "B")
	row := fmt.Sprintf("100 Mbit/s, %s writes of %s under way: ", humanize.Comma(int64(f.open)), size)
	n.add(row+"a polite write, median, ms", percentileOf(times, 50).Seconds()*1e3)
	n.add(row+"these writes per second", float64(written)/floodTime.Seconds())
	return errors.Join(err, ctx.Err())
}

// run writes for floodTime, and returns how many writes have succeeded.
func (f flood) run(ctx context.Context, clients []libraryClient) int64 {
	ctx, cancel := context.WithTimeout(ctx, floodTime)
	defer cancel()
	value := make([]byte, f.bytes)
	rand.Read(value)
	var written atomic.Int64
	var writers sync.WaitGroup
	for i := range f.open {
		writers.Go(func() {
			for pauseFor(ctx, time.Millisecond) == nil {
				if clients[i%len(clients)].set(ctx, fmt.Sprint(filesDir, "/careless/", i), value) == nil {
					written.Add(1)
				}
			}
		})
	}
	writers.Wait()
	return written.Load()
}
