package extremes

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// change is what an administrator does to all files in Dir during a scene.
type change string

const (
	noChange  change = "no change"
	overwrite change = "all files are overwritten"
	deletion  change = "all files are deleted at once"
)

// These limits keep a scene short.
const (
	scenes     = 3
	longScene  = 40 * time.Second
	sceneSteps = 400 << 20
)

// readingTime is how long a client may take for an answer. It is below the 30 s of HTTP.
const readingTime = 25 * time.Second

// scene is the things that happen at the same time. Each of them can be absent, but the light user always works.
type scene struct {
	crowd  *crowd
	change change
	backup time.Duration // how long a backup reads; 0: there is none
}

// play is the program of RunCrowds.
type play struct {
	cluster *Cluster
	light   *lightUser
	fleet   *fleet // nil: none
	scenes  []*scene

	leftOpen int // the connections of the fleet and of earlier scenes
}

// RunCrowds runs the program of a cluster from StartPopulated, and fails the test if a property does not hold. The
// calls must include those of Routes.
func (c *Cluster) RunCrowds(calls []Call) {
	p := &play{cluster: c}
	defer p.close()
	if err := p.run(calls); err != nil {
		c.t.Fatalf("%v\n%v", err, p)
	}
	c.t.Log(p)
}

func (p *play) run(calls []Call) error {
	c := p.cluster
	tried := c.runTrials(calls)
	time.Sleep(2 * lease) // the node notices the closed connections, and their sessions end
	c.beginOwnSession()
	c.restoreFiles()
	p.light = c.newLightUser()
	if c.rng.IntN(2) == 0 {
		if err := p.startFleet(); err != nil {
			return err
		}
	}
	for range scenes {
		s := &scene{change: pick(c.rng, noChange, noChange, overwrite, deletion), backup: pick(c.rng, 0, 0, 2*time.Second, 8*time.Second)}
		if c.rng.IntN(6) > 0 || s.change == noChange {
			s.crowd = c.drawCrowd(tried)
		}
		p.scenes = append(p.scenes, s)
		if err := p.checkScene(s); err != nil {
			return err
		}
	}
	return c.checkAtEnd(p.leftOpen)
}

func (p *play) startFleet() error {
	c := p.cluster
	p.fleet = c.drawFleet()
	p.leftOpen = p.fleet.programs
	meter := c.newPeakMeter(p.leftOpen)
	var err error
	_, peakErr := meter.measure(func() { err = p.fleet.start(c, meter) })
	return errors.Join(peakErr, err)
}

// checkScene runs a scene, and returns all violations of properties.
func (p *play) checkScene(s *scene) error {
	c, cr, conns := p.cluster, s.crowd, p.leftOpen
	if cr != nil {
		conns += cr.width
	}
	if c.census.tree > c.clientMemory*2/5 { // the backup's old tree could make it the heaviest user
		s.backup = 0
	}
	meter := c.newPeakMeter(conns)
	var err, cutErr error
	_, peakErr := meter.measure(func() { err = p.runScene(s, meter) })

	// The user can lose readers for its other connections, and for the old trees that they keep.
	if cr != nil && cr.makesProgress() && p.leftOpen == 0 && s.change == noChange && cr.cutEarly > 0 {
		cutErr = fmt.Errorf("progress: the node has cut off %d answers that were read steadily", cr.cutEarly)
	}
	c.census = c.takeCensus()
	if err := errors.Join(peakErr, err, cutErr); err != nil {
		return err
	}
	if err := c.checkState(conns); err != nil {
		return err
	}
	if cr != nil && cr.stays {
		p.leftOpen += len(cr.conns)
	} else if cr != nil {
		cr.close()
	}
	c.restoreFiles()
	return nil
}

// runScene returns when everything in a scene has ended, with the errors of the other users.
func (p *play) runScene(s *scene, meter *peakMeter) error {
	c := p.cluster
	if s.crowd != nil {
		s.crowd.dial(meter)
	}

	var all sync.WaitGroup
	var busy atomic.Int32
	begin := func(f func()) {
		busy.Add(1)
		all.Go(func() {
			defer busy.Add(-1)
			f()
		})
	}
	var lightErr, backupErr error
	ended := make(chan struct{})
	if s.backup > 0 {
		begin(func() { backupErr = c.backUp(s.backup) })
		time.Sleep(5 * time.Millisecond) // it reads the tree of the census
	}
	begin(func() { c.applyChange(s.change) })
	all.Go(func() {
		time.Sleep(time.Microsecond) // its first requests arrive just after those of the crowd
		lightErr = p.light.work(ended)
	})
	if s.crowd != nil {
		s.crowd.send(c)
	}

	// The node checks its readers once a second, and a lock outlives its last renewal by a lease.
	for begun := time.Now(); time.Since(begun) < longScene; time.Sleep(50 * time.Millisecond) {
		if s.crowd != nil && time.Since(begun) < readingTime {
			s.crowd.cutEarly = s.crowd.answers.cut.Load()
		}
		if meter.steps.Load() > sceneSteps { // costly globs can keep a node busy for any time
			p.close()
		} else if s.crowd != nil && !s.crowd.isSettled() {
			continue
		}
		if busy.Load() == 0 && time.Since(begun) > lease+lease/4 {
			break
		}
	}
	close(ended)
	all.Wait()
	return errors.Join(lightErr, backupErr)
}

// applyChange changes the files, when the crowd's requests have arrived. The nodes may refuse that: the crowd can
// fill the quota, or write a file where the population has a directory.
func (c *Cluster) applyChange(what change) {
	time.Sleep(10 * time.Millisecond)
	var err error
	switch what {
	case overwrite:
		err = c.writeFiles('b', time.Second)
	case deletion:
		err = c.deleteFiles()
	}
	if err != nil {
		c.t.Logf("%s: %v", what, err)
	}
}

// close closes all connections of the user.
func (p *play) close() {
	if p.fleet != nil {
		p.fleet.close()
	}
	for _, s := range p.scenes {
		if s.crowd != nil {
			s.crowd.close()
		}
	}
}

func (p *play) String() string {
	c := p.cluster
	lines := []string{fmt.Sprintf("%d members, %d bytes for clients, a history of %d bytes, TLS %t, a journal %t (%v for a read); %v; %d rules, %s",
		len(c.Nodes), c.clientMemory, c.historyBytes, c.hasTLS, c.disk != nil, c.journalTime, c.population, c.rules, c.theme)}
	if p.fleet != nil {
		lines = append(lines, p.fleet.String())
	}
	for i, s := range p.scenes {
		line := fmt.Sprintf("scene %d: %s", i+1, s.change)
		if s.backup > 0 {
			line += fmt.Sprintf("; a backup of %v", s.backup)
		}
		if s.crowd != nil {
			line += "; " + s.crowd.String()
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}
