package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// The section "regions" measures what clients next to each node see when the nodes are far apart.
// sites.go has the distances, and wan.go simulates them. regions_systems.go starts Doozer and etcd
// there, regions_phases.go measures, and regions_table.go has the goals.

// regionStages returns the topologies in the order of their measurement. Those of one stage run at
// the same time, since their nodes mostly wait. Zones run alone, because there the wait for a
// processor would count.
func regionStages() [][]*topology { return [][]*topology{{zones}, {continent, world}} }

// regionParts returns the names of the topologies.
func regionParts() (parts []string) {
	for _, stage := range regionStages() {
		for _, t := range stage {
			parts = append(parts, t.part)
		}
	}
	return parts
}

// measureRegions adds a table for each topology. Doozer and etcd run at the same time, each in
// sites of its own, so that both have the same machine.
func (b *bench) measureRegions(ctx context.Context, t *table) error {
	t.counted = true
	other := rival[spreadSystem](b, spreadEtcd{}, spreadDoozer{b.old})
	for _, stage := range regionStages() {
		stage = slices.DeleteFunc(stage, func(places *topology) bool { return !b.only.selects(places.part) })
		rounds := make([][]regionRound, len(stage))
		for range b.rounds {
			running := newGroup(ctx)
			for i, places := range stage {
				pair := regionRound{b.newSpread(spreadDoozer{b.build}, places), b.newSpread(other, places)}
				for _, s := range pair {
					running.start(s.measure)
				}
				rounds[i] = append(rounds[i], pair)
			}
			if err := running.wait(); err != nil {
				return err
			}
		}
		for _, ofTopology := range rounds {
			t.parts = append(t.parts, regionTable(ofTopology...))
		}
	}
	return nil
}

// regionRound is the clusters of Doozer and of etcd that run at the same time.
type regionRound [2]*spread

// spread is a cluster whose members are at the sites of a topology, and what was measured of it.
type spread struct {
	*wan
	bench   *bench
	system  spreadSystem
	dir     string
	nodes   []*testcluster.Process // by site
	clients []siteClient           // by site; nil: its node is down

	mu          sync.Mutex
	timings     map[string][][]timing // by row and site
	failed      map[string]int        // requests, by row
	failedEarly int                   // those of all rows that began during a warm-up
}

// timing is how long something took, and what the distances allow.
type timing struct{ took, limit time.Duration }

func (b *bench) newSpread(system spreadSystem, t *topology) *spread {
	return &spread{
		wan: newWAN(t), bench: b, system: system,
		nodes: make([]*testcluster.Process, t.sites()), clients: make([]siteClient, t.sites()),
		timings: make(map[string][][]timing), failed: make(map[string]int),
	}
}

// addTiming adds a timing of a site to a row.
func (s *spread) addTiming(row string, site int, took, limit time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timings[row] == nil {
		s.timings[row] = make([][]timing, s.sites())
	}
	s.timings[row][site] = append(s.timings[row][site], timing{took, limit})
}

// regionPhase is a part of a measurement.
type regionPhase struct {
	name string
	run  func(context.Context) error
}

// measure takes a cluster through all phases.
func (s *spread) measure(ctx context.Context) error {
	return s.runInSites(ctx, []regionPhase{
		{"start", s.startAll},
		{"sequential writes", s.measureLoneWrites},
		{"loads", s.measureLoads},
		{"a lossy link", s.measureBadLine},
		{"deaths", s.measureDeaths},
		{"locks", s.measureLocks}, // late, because the renewals of sessions are writes
	})
}

// runInSites creates the sites, runs phases of which the first starts a cluster, and removes both.
func (s *spread) runInSites(ctx context.Context, phases []regionPhase) (err error) {
	if s.dir, err = os.MkdirTemp(s.bench.temp, "doozer-bench-"); err != nil {
		return err
	}
	defer os.RemoveAll(s.dir)
	if err := s.open(); err != nil {
		return err
	}
	defer s.close()
	defer func() {
		for site := range s.sites() {
			s.killSite(site)
		}
	}()

	for _, phase := range phases {
		begun := time.Now()
		if err := errors.Join(phase.run(ctx), ctx.Err()); err != nil {
			return fmt.Errorf("%s, %v, %s: %w", s.part, s.system, phase.name, err)
		}
		s.bench.printProgress("%s, %v: %s, in %v", s.part, s.system, phase.name, time.Since(begun).Round(time.Second))
	}
	return nil
}

// startAll starts the cluster, and writes the files that are read.
func (s *spread) startAll(ctx context.Context) error {
	for site := range s.sites() {
		if err := s.startNode(site); err != nil {
			return err
		}
	}
	for site := range s.sites() {
		if err := s.connectSite(ctx, site); err != nil {
			return err
		}
	}
	return errors.Join(s.awaitRoles(ctx), pauseFor(ctx, regionWarm))
}

// startAt starts a program at a site. It gets no proxies, and none of Doozer's settings, from the environment.
func (s *spread) startAt(site int, args ...string) (p *testcluster.Process, err error) {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), opensslSettings + "=" + os.Getenv(opensslSettings)}
	err = s.inside(site, func() error {
		p, err = testcluster.Start(fmt.Sprintf("%s at site %d", args[0], site), cmd)
		return err
	})
	return p, err
}

func (s *spread) startNode(site int) error {
	args, err := s.system.prepareNode(s.topology, site, filepath.Join(s.dir, fmt.Sprint("node", site)))
	if err == nil {
		s.nodes[site], err = s.startAt(site, args...)
	}
	return err
}

// killSite kills the node of a site with its journal, and closes the client there.
func (s *spread) killSite(site int) {
	if p := s.nodes[site]; p != nil && p.Alive() {
		_ = endNodes(context.Background(), []*testcluster.Process{p}, syscall.SIGKILL) // it fails only with its context
	}
	if c := s.clients[site]; c != nil {
		c.Close()
		s.clients[site] = nil
	}
}

// connectSite returns when the site has a client that has written the file that never changes.
func (s *spread) connectSite(ctx context.Context, site int) error {
	err := tryAgain(ctx, func(ctx context.Context) error {
		c, err := s.system.dialSite(ctx, s.wan, site)
		if err != nil {
			return err
		}
		if err := c.set(ctx, coldFile, numberedValue(0)); err != nil {
			c.Close()
			return err
		}
		s.clients[site] = c
		return nil
	})
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("site %d: %w: %s", site, err, s.nodes[site].Stderr.Tail())
	}
	return err
}

func (s *spread) awaitRoles(ctx context.Context) error {
	return tryAgain(ctx, func(ctx context.Context) error { return s.system.checkRoles(ctx, s.clients) })
}

// The times of tryAgain.
const (
	tryTime       = 3 * time.Second
	tryAgainAfter = 100 * time.Millisecond
	triesTime     = time.Minute
)

// tryAgain calls try until it succeeds. If time runs out, it returns the last error.
func tryAgain(ctx context.Context, try func(context.Context) error) error {
	for end := time.Now().Add(triesTime); ; {
		once, cancel := context.WithTimeout(ctx, tryTime)
		err := try(once)
		cancel()
		if err == nil || time.Now().After(end) || pauseFor(ctx, tryAgainAfter) != nil {
			return err
		}
	}
}
