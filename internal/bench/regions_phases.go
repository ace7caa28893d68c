package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// The files.
const (
	coldFile    = "/regions/cold"    // is read, and keeps its value
	hotFile     = "/regions/hot"     // is written by all sites
	countedFile = "/regions/counted" // has a number that the first site raises
	loneDir     = "/regions/lone"
)

// The lengths of the phases.
const (
	regionWarm    = 2 * time.Second // before each load counts
	regionSpan    = 5 * time.Second
	badLineSpan   = 20 * time.Second // a percentile needs more requests than a mean
	regionTimeout = 8 * time.Second  // a request that takes longer has failed
	loneWrites    = 8                // at each site
	lockPasses    = 3                // to each site
	deadTime      = 4 * time.Second  // longer than an election of etcd
)

// numberedValue returns a value of the usual size that is a number.
func numberedValue(n int64) []byte { return fmt.Appendf(nil, "%0*d", len(fileValue(0)), n) }

// measureLoneWrites has the sites write in random order, one write at a time with pauses, while all
// sites watch.
func (s *spread) measureLoneWrites(ctx context.Context) error {
	watching := newGroup(ctx)
	defer watching.running.Wait()
	defer watching.cancel(nil)
	begun := make([]atomic.Pointer[time.Time], loneWrites*s.sites()) // write n is one of site n % sites
	var unseen atomic.Int64
	unseen.Store(int64(len(begun) * s.sites()))
	for site, c := range s.clients {
		next, err := c.watch(watching.ctx, loneDir)
		if err != nil {
			return err
		}
		watching.start(func(context.Context) error {
			for {
				values, err := next()
				for _, value := range values {
					n, err := strconv.Atoi(string(value))
					if err != nil || n < 0 || n >= len(begun) || begun[n].Load() == nil {
						return fmt.Errorf("%w: a watch has received %q", errWrong, value)
					}
					if from := n % s.sites(); from != site {
						s.addTiming(watchElsewhereRow, site, time.Since(*begun[n].Load()), s.limit(from, site))
					}
					unseen.Add(-1)
				}
				if err != nil {
					return err
				}
			}
		})
	}

	for _, n := range rand.Perm(len(begun)) {
		site := n % s.sites()
		once, cancel := context.WithTimeout(ctx, regionTimeout)
		begun[n].Store(new(time.Now()))
		err := s.clients[site].set(once, loneDir+"/file", numberedValue(int64(n)))
		s.addTiming(loneWriteRow, site, time.Since(*begun[n].Load()), s.limit(site, site))
		cancel()
		// The random part keeps the writes from following the rhythm of heartbeats.
		pause := s.longestTrip() + 50*time.Millisecond + rand.N(200*time.Millisecond)
		if err := errors.Join(err, pauseFor(watching.ctx, pause)); err != nil {
			return err
		}
	}
	return tryAgain(watching.ctx, func(context.Context) error {
		if n := unseen.Load(); n != 0 {
			return fmt.Errorf("%w: the watches lack %d changes", errWrong, n)
		}
		return nil
	})
}

// stream sends requests at random moments, whatever the time of their answers.
type stream struct {
	row     string
	site    int
	rate    float64 // a second
	limit   time.Duration
	request func(context.Context) error
}

// writers returns a stream of writes for each site.
func (s *spread) writers(row string, rate float64) (all []stream) {
	for site, c := range s.clients {
		all = append(all, stream{row, site, rate, s.limit(site, site), func(ctx context.Context) error {
			return c.set(ctx, hotFile, numberedValue(0))
		}})
	}
	return all
}

// readers returns a stream of reads for each site. A read is wrong if its number is below the one
// that acknowledged had before it.
func (s *spread) readers(row, file string, acknowledged *atomic.Int64) (all []stream) {
	for site, c := range s.clients {
		all = append(all, stream{row, site, 15, 0, func(ctx context.Context) error {
			least := acknowledged.Load()
			value, err := c.get(ctx, file)
			if n, bad := strconv.ParseInt(string(value), 10, 64); err == nil && (bad != nil || n < least) {
				err = fmt.Errorf("%w: site %d has read %q after the write of %d", errWrong, site, value, least)
			}
			return err
		}})
	}
	return all
}

// measureLoads measures reads of a changing file, and then reads next to writes of another file.
func (s *spread) measureLoads(ctx context.Context) error {
	var never, counted atomic.Int64
	var inOrder sync.Mutex
	count := stream{"", 0, 5, 0, func(ctx context.Context) error {
		inOrder.Lock()
		defer inOrder.Unlock()
		err := s.clients[0].set(ctx, countedFile, numberedValue(counted.Load()+1))
		if err == nil {
			counted.Add(1)
		}
		return err
	}}
	if err := count.request(ctx); err != nil {
		return err
	}

	for _, streams := range [][]stream{
		append(s.readers(changingReadRow, countedFile, &counted), count),
		append(s.readers(mixedReadRow, coldFile, &never), s.writers(mixedWriteRow, 10)...),
	} {
		if err := s.runStreams(ctx, regionWarm, regionSpan, streams); err != nil {
			return err
		}
	}
	return nil
}

// measureBadLine measures writes beside reads, while packets are lost and delayed.
func (s *spread) measureBadLine(ctx context.Context) error {
	s.badLine.Store(true)
	defer s.badLine.Store(false)
	reads := s.readers(badLineReadRow, coldFile, new(atomic.Int64))
	return s.runStreams(ctx, regionWarm, badLineSpan, append(reads, s.writers(badLineWriteRow, 10)...))
}

// runStreams measures streams for a span, after a time to warm up. It counts the requests that
// fail. A wrong answer ends it.
func (s *spread) runStreams(ctx context.Context, warm, span time.Duration, streams []stream) error {
	from, requests := time.Now().Add(warm), newGroup(ctx)
	send := func(ctx context.Context, st stream) error {
		ctx, cancel := context.WithTimeout(ctx, regionTimeout)
		defer cancel()
		begun := time.Now()
		switch err := st.request(ctx); {
		case errors.Is(err, errWrong):
			return err
		case err != nil:
			s.mu.Lock()
			defer s.mu.Unlock()
			s.failed[st.row]++
			if !begun.After(from) {
				s.failedEarly++
			}
		case begun.After(from):
			s.addTiming(st.row, st.site, time.Since(begun), st.limit)
		}
		return nil
	}

	for _, st := range streams {
		requests.start(func(ctx context.Context) error {
			for next := time.Now(); next.Before(from.Add(span)) && pauseFor(ctx, time.Until(next)) == nil; {
				next = next.Add(time.Duration(rand.ExpFloat64() / st.rate * float64(time.Second)))
				requests.start(func(ctx context.Context) error { return send(ctx, st) })
			}
			return nil
		})
	}
	return requests.wait()
}

// measureLocks passes a lock from each site to the next one, which already waits for it.
func (s *spread) measureLocks(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	lockers := make([]locker, s.sites())
	for site, c := range s.clients {
		if lockers[site], err = c.newLocker(ctx); err != nil {
			return err
		}
	}
	unlock, err := lockers[0](ctx)
	if err != nil {
		return err
	}

	for pass := range lockPasses * s.sites() {
		from, to, release := pass%s.sites(), (pass+1)%s.sites(), unlock
		var got time.Time
		waiter := newGroup(ctx)
		waiter.start(func(ctx context.Context) (err error) {
			unlock, err = lockers[to](ctx)
			got = time.Now()
			return err
		})

		err := pauseFor(ctx, 4*s.longestTrip()+100*time.Millisecond+rand.N(100*time.Millisecond))
		begun := time.Now()
		if err := errors.Join(err, release(ctx), waiter.wait()); err != nil {
			return err
		}
		if got.Before(begun) {
			return fmt.Errorf("%w: site %d has got the lock that site %d held", errWrong, to, from)
		}
		s.addTiming(lockRow, to, got.Sub(begun), s.limit(from, to))
	}
	return unlock(ctx)
}

// measureDeaths lets each site die and return in turn.
func (s *spread) measureDeaths(ctx context.Context) error {
	for victim := range s.sites() {
		if err := s.measureDeath(ctx, victim); err != nil {
			return fmt.Errorf("site %d: %w", victim, err)
		}
		if err := s.awaitRoles(ctx); err != nil {
			return err
		}
	}
	return nil
}

// measureDeath has a site fall silent, without even a reset of its connections, and return later.
// It adds the pauses in the writes of the other sites.
func (s *spread) measureDeath(ctx context.Context, victim int) error {
	clients := newGroup(ctx)
	defer clients.running.Wait()
	defer clients.cancel(nil)
	answers := make([][]time.Time, s.sites())
	for site, c := range s.clients {
		clients.start(func(context.Context) error {
			s.writeSteadily(clients, site, c, &answers[site])
			return nil
		})
	}

	if err := pauseFor(ctx, regionWarm); err != nil {
		return err
	}
	died := time.Now()
	s.cut[victim].Store(true)
	s.killSite(victim)
	if err := pauseFor(ctx, deadTime); err != nil {
		return err
	}

	restarted := time.Now()
	s.cut[victim].Store(false)
	if err := s.startNode(victim); err != nil {
		return err
	}
	if err := errors.Join(s.connectSite(ctx, victim), pauseFor(ctx, regionWarm)); err != nil {
		return err
	}
	ended := time.Now()
	clients.cancel(nil)
	clients.running.Wait()

	row := otherDeathRow
	if victim == 0 {
		row = firstDeathRow
	} else if victim == s.sites()-1 {
		row = lastDeathRow
	}
	for site, times := range answers {
		if got := (sample{times: [][]time.Time{times}}); site != victim {
			// The pause that the restart interrupts counts in full.
			until := ended
			if i := slices.IndexFunc(times, restarted.Before); i >= 0 {
				until = times[i]
			}
			s.addTiming(row, site, got.longestPause(died, until), 0)
			s.addTiming(returnRow, site, got.longestPause(until, ended), 0)
		}
	}
	return nil
}

// writeSteadily starts a write every 20 ms and a read every 80 ms, until the group ends or the site
// is cut off. It notes when the writes are acknowledged. The others are the pause.
func (s *spread) writeSteadily(g *group, site int, c siteClient, answers *[]time.Time) {
	for n := 0; pauseFor(g.ctx, 20*time.Millisecond) == nil && !s.cut[site].Load(); n++ {
		if n%4 == 0 {
			g.running.Go(func() { _, _ = c.get(g.ctx, coldFile) })
		}
		g.running.Go(func() {
			if c.set(g.ctx, hotFile, numberedValue(0)) == nil {
				s.mu.Lock()
				defer s.mu.Unlock()
				*answers = append(*answers, time.Now())
			}
		})
	}
}
