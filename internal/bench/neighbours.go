package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"
)

// The table "neighbours" shows what one careless client costs the other clients of its node: a
// polite writer, and programs with sessions. neighbours_clients.go has the calls of both systems.

// The parts of the table.
const (
	largeWritesPart = "largewrites"
	deletionsPart   = "deletions"
)

const (
	politeEvery       = 10 * time.Millisecond // between the starts of two polite writes
	politeTimeout     = 5 * time.Second       // after which a polite write has failed
	neighbourSessions = 100
	neighbourTime     = 5 * time.Minute // limits a part, for one system and round
	fewestDeleted     = 100_000
	maxDeleted        = 400_000
)

// The rows that have goals.
const (
	politeP99Row    = "64 writes of 1 MB under way: a polite write, p99, ms"
	pauseGrowthRow  = "pause per file at 400,000, relative to 100,000"
	largeWritesRow  = "writes of 1 MB per second"
	failedWritesRow = "writes that failed, in all rounds"
	lostSessionsRow = "sessions that ended, in all rounds"
)

func neighbourGoals() []goal {
	return []goal{
		{row: politeP99Row, to: 2, most: 0.2},
		{row: pauseGrowthRow, most: 1},
		{row: failedWritesRow},
		{row: lostSessionsRow},
		{row: lostLocksRow},
	}
}

// losses are summed over the rounds, because a median would hide those of one round.
type losses struct{ writes, sessions, locks atomic.Int64 }

// neighbourhood is a cluster and the clients of its first node.
type neighbourhood struct {
	*bench
	nodes  *system
	polite neighbour
	add    record
	lost   *losses
}

// compareNeighbours measures each part on a new cluster, while no other one runs.
func (b *bench) compareNeighbours(ctx context.Context, t *table) error {
	t.columns, t.counted = append(t.columns, b.name, rival(b, "etcd", b.old.name)), true
	starters := []starter{b.journaled(true), rival(b, startEtcd, b.old.journaled(true))}
	systems := []spreadSystem{spreadDoozer{b.build}, rival[spreadSystem](b, spreadEtcd{}, spreadDoozer{b.old})}
	lost := make([]losses, len(starters))
	for round := range b.rounds {
		for _, part := range b.only.selected(largeWritesPart, deletionsPart, limitedLinksPart) {
			for i, start := range starters {
				name := t.columns[1+i]
				n := &neighbourhood{bench: b, lost: &lost[i], add: func(row string, value float64) {
					b.printProgress("round %d, %s: %s: %s", round+1, name, row, formatFigure(value))
					t.add(row, 1+i, value)
				}}
				var err error
				if part == limitedLinksPart {
					err = n.measureLimitedLinks(ctx, systems[i])
				} else {
					err = n.measurePart(ctx, start, part)
				}
				if err != nil {
					return fmt.Errorf("%s, %s: %w", name, part, err)
				}
			}
		}
	}
	for i := range lost {
		t.add(failedWritesRow, 1+i, float64(lost[i].writes.Load()))
		t.add(lostSessionsRow, 1+i, float64(lost[i].sessions.Load()))
		if b.only.selects(limitedLinksPart) {
			t.add(lostLocksRow, 1+i, float64(lost[i].locks.Load()))
		}
	}
	return nil
}

// measurePart starts a cluster and the sessions, and measures a part.
func (n *neighbourhood) measurePart(ctx context.Context, start starter, part string) error {
	ctx, cancel := context.WithTimeout(ctx, neighbourTime)
	defer cancel()
	all, err := startSystems(ctx, n.disk, start)
	if err != nil {
		return err
	}
	defer all.kill()
	n.nodes = all[0]

	var sessions []sessionEnd
	for range neighbourSessions {
		n.polite, err = n.dialFirstNode(ctx) // the last one stays
		if err != nil {
			return err
		}
		end, err := n.polite.beginSession(ctx)
		if err != nil {
			return err
		}
		sessions = append(sessions, end)
	}

	if part == largeWritesPart {
		err = n.measureLargeWrites(ctx)
	} else {
		err = n.measureDeletions(ctx)
	}
	for _, end := range sessions {
		if !end() {
			n.lost.sessions.Add(1)
		}
	}
	return err
}

// dialFirstNode returns a client that stays until the cluster stops.
func (n *neighbourhood) dialFirstNode(ctx context.Context) (neighbour, error) {
	c, err := dialNeighbour(ctx, n.nodes.name, n.nodes.addrs[0])
	if err == nil {
		n.nodes.clients = append(n.nodes.clients, c)
	}
	return c, err
}

// writePolitely returns the times of small writes while careless runs. They begin at a fixed rate,
// whether or not the earlier ones have ended.
func (n *neighbourhood) writePolitely(ctx context.Context, careless func() error) ([][]timing, error) {
	ended := make(chan error, 1)
	go func() { ended <- careless() }()
	ticks := time.NewTicker(politeEvery)
	defer ticks.Stop()

	var writes sync.WaitGroup
	var mu sync.Mutex
	var times []timing
	for {
		writes.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, politeTimeout)
			defer cancel()
			begun := time.Now()
			err := n.polite.set(ctx, filesDir+"/polite", fileValue(0))
			if err != nil {
				n.lost.writes.Add(1)
			}
			mu.Lock()
			defer mu.Unlock()
			times = append(times, timing{took: time.Since(begun)})
		})
		select {
		case <-ticks.C:
		case err := <-ended:
			writes.Wait()
			return [][]timing{times}, err
		}
	}
}

func (n *neighbourhood) measureLargeWrites(ctx context.Context) error {
	var report carelessReport
	times, err := n.writePolitely(ctx, func() (err error) {
		report, err = carelessLoad{n.nodes.name, n.nodes.addrs[0], 5 * n.round}.runApart(ctx)
		return err
	})
	if err != nil {
		return err
	}
	n.add(politeP99Row, percentileOf(times, 99).Seconds()*1e3)
	n.add("the same, median, ms", percentileOf(times, 50).Seconds()*1e3)
	n.add(largeWritesRow, report.Rate)
	n.lost.writes.Add(report.Failed)
	if !report.KeptSession {
		n.lost.sessions.Add(1)
	}
	return nil
}

func (n *neighbourhood) measureDeletions(ctx context.Context) error {
	careless, err := n.dialFirstNode(ctx)
	if err != nil {
		return err
	}
	perFile := make(map[int]float64)
	for count := fewestDeleted; count <= maxDeleted; count *= 2 {
		pause, err := n.measureDeletion(ctx, careless, count)
		if err != nil {
			return fmt.Errorf("%d files: %w", count, err)
		}
		n.add(humanize.Comma(int64(count))+" files deleted at once: pause of polite writes, ms", pause.Seconds()*1e3)
		perFile[count] = pause.Seconds() / float64(count)
	}
	n.add(pauseGrowthRow, perFile[maxDeleted]/perFile[fewestDeleted])
	return nil
}

// measureDeletion creates files in ten directories, and deletes them with one request. It returns
// the time of the slowest polite write until a round later.
func (n *neighbourhood) measureDeletion(ctx context.Context, careless neighbour, count int) (time.Duration, error) {
	const batch = 100 // etcd allows 128 steps
	dir := fmt.Sprint("/tree", count)
	err := forEach(ctx, count/batch, func(number int) error {
		paths := make([]string, batch)
		for i := range paths {
			file := number*batch + i
			paths[i] = fmt.Sprintf("%s/%d/f%07d", dir, file*10/count, file)
		}
		return careless.setAll(ctx, paths, fileValue(0))
	})
	if err == nil {
		err = pauseFor(ctx, n.round)
	}
	if err != nil {
		return 0, err
	}

	times, err := n.writePolitely(ctx, func() error {
		err := careless.deleteDir(ctx, dir)
		if err != nil {
			n.lost.writes.Add(1)
		}
		return pauseFor(ctx, n.round)
	})
	if err != nil {
		return 0, err
	}
	left, err := careless.get(ctx, dir+"/0/f0000000")
	if len(left) > 0 {
		err = fmt.Errorf("%w: %s is not deleted", errWrong, dir)
	}
	return percentileOf(times, 100), err
}
