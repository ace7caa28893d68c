package extremes

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"time"

	"github.com/ha/doozer/proto"
)

// The table "Memory for clients" of doc/limits.md: so many of each thing fit into tableMemory.
const (
	tableMemory  = 246e6
	tableConns   = 11_000
	tableWatches = 16_000
	tableHTTP    = 4000
)

// fleet is programs of the user that fit by the manual. Each connects, loads some files, and watches others. They
// stay until the end of the program.
type fleet struct {
	programs int
	overHTTP bool
	watches  int // the number of watches of each program
	loads    int // the number of files that each program reads first
	glob     string
	pause    time.Duration // between the starts of two programs

	answers Answers
	conns   []io.Closer
}

func (c *Cluster) drawFleet() *fleet {
	f := &fleet{
		overHTTP: c.rng.IntN(4) == 0, watches: pick(c.rng, 0, 1, 6, 6, 50, 200),
		glob: pick(c.rng, selectiveGlobs...), pause: pick(c.rng, 0, 0, time.Millisecond, 10*time.Millisecond),
	}
	f.loads = pick(c.rng, 0, 4000, 40_000, 200_000) / (c.population.valueBytes + 100)
	share := 1.0/tableConns + float64(f.watches)/tableWatches
	if f.overHTTP {
		f.watches, share = 1, 1.0/tableHTTP
	}
	// The other users take a little of the room.
	f.programs = int(pick(c.rng, 0.5, 0.8, 0.95) * float64(c.clientMemory) / tableMemory / share)
	return f
}

// start starts all programs, and returns an error unless the node serves each of them.
func (f *fleet) start(c *Cluster, meter *peakMeter) error {
	f.answers.onRead = meter.poll
	for i := range f.programs {
		start := f.startTCP
		if f.overHTTP {
			start = f.startHTTP
		}
		if err := start(c, i); err != nil {
			return fmt.Errorf("fits: program %d of %d cannot start: %w", i+1, f.programs, err)
		}
		time.Sleep(f.pause)
	}

	a := &f.answers
	hasFailed := func() bool { return a.refusal.Load() != nil || a.closed.Load() > 0 }
	for begun := time.Now(); !f.isServed() && !hasFailed() && time.Since(begun) < patience; {
		time.Sleep(10 * time.Millisecond)
	}
	time.Sleep(10 * time.Millisecond) // a watch is answered only if it is refused
	if !f.isServed() || hasFailed() {
		return fmt.Errorf("fits: the node has not served all of %d programs: %v", f.programs, a)
	}
	return nil
}

// isServed reports whether each program has two answers: one for its load, and one that follows its watches.
func (f *fleet) isServed() bool {
	if f.overHTTP {
		return f.answers.all.Load() >= int64(2*f.programs)
	}
	return f.answers.ended.Load() >= int64(2*f.programs)
}

func (f *fleet) startTCP(c *Cluster, number int) error {
	conn, err := c.dialTCP(c.Nodes[0].Addr, User, &f.answers)
	if err != nil {
		return err
	}
	f.conns = append(f.conns, conn)
	load := &request{Verb: proto.Request_WALK.Enum(), Path: new(Dir + "/**"), Limit: new(int32(f.loads))}
	if f.loads == 0 {
		load = &request{Verb: proto.Request_REV.Enum()}
	}
	requests := []*request{load}
	for i := range f.watches {
		requests = append(requests, &request{Verb: proto.Request_WATCH.Enum(), Path: new(fmt.Sprintf(f.glob, number*f.watches+i))})
	}
	for _, q := range append(requests, &request{Verb: proto.Request_REV.Enum()}) {
		if _, err := conn.write(q); err != nil {
			return err
		}
	}
	return nil
}

func (f *fleet) startHTTP(c *Cluster, number int) error {
	nc, err := c.dialHTTP(&f.answers)
	if err != nil {
		return err
	}
	f.conns = append(f.conns, nc)
	load := fmt.Sprintf("/v1/walk?values=1&limit=%d&glob=%s/**", f.loads, Dir)
	if f.loads == 0 {
		load = "/v1/stamp"
	}
	return cmp.Or(writeGet(nc, User, load), writeGet(nc, User, "/v1/watch?glob="+url.QueryEscape(fmt.Sprintf(f.glob, number))))
}

func (f *fleet) close() {
	for _, conn := range f.conns {
		conn.Close()
	}
}

func (f *fleet) String() string {
	return fmt.Sprintf("a fleet of %d programs (HTTP %t, %v apart), each with a load of %d files and %d watches of %s: %v",
		f.programs, f.overHTTP, f.pause, f.loads, f.watches, f.glob, &f.answers)
}
