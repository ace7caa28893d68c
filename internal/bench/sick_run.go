package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// The load next to a sick member.
const (
	sickPrograms = 18
	sickRate     = 60.0 // writes a second by each group of clients, and as many reads

	sickWarm = 10 * time.Second // see warmUpFor

	heavyRate  = 400 // further writes a second at one healthy member, for the ailments with a heavy load
	heavyBytes = 1000
)

// sickRun is a new cluster with one ailment. The programs have the last site, and the members the
// others.
type sickRun struct {
	*spread
	ailment  ailment
	members  int
	sickSite int
	balanced bool // the programs reach only a load balancer: see startBalancer

	cluster     *testcluster.Cluster // nil for etcd
	etcdOptions []grpc.DialOption    // of its programs

	// dialProgram connects a client that knows all members, and opens its session.
	dialProgram  func(context.Context) (c libraryClient, lost <-chan struct{}, err error)
	lostSessions int

	// dialSessionless is dialProgram without the session; nil for etcd.
	dialSessionless func(context.Context) (doozerClient, error)
}

func (b *bench) newSickRun(system spreadSystem, members, sickSite int) *sickRun {
	return &sickRun{spread: b.newSpread(system, lanOf(members+1)), members: members, sickSite: sickSite}
}

func (r *sickRun) programsSite() int { return r.members }

// measureAilment starts the cluster, measures it for a span, and removes it.
func (r *sickRun) measureAilment(ctx context.Context, span time.Duration) error {
	return r.runOnCluster(ctx, func(ctx context.Context) error { return r.applyLoad(ctx, r.ailment, span) })
}

// runOnCluster starts the cluster, runs a load, and removes the cluster.
func (r *sickRun) runOnCluster(ctx context.Context, load func(context.Context) error) error {
	r.part = r.ailment.name
	start := r.startEtcd
	if d, isDoozer := r.system.(spreadDoozer); isDoozer {
		start = func(ctx context.Context) error { return r.startDoozer(ctx, d.build) }
	}
	return r.runInSites(ctx, []regionPhase{{"start", start}, {"load", load}})
}

// startDoozer starts the cluster of the manual, whose clients are a restricted user.
func (r *sickRun) startDoozer(ctx context.Context, b build) error {
	ctx, cancel := context.WithTimeout(ctx, triesTime)
	defer cancel()
	dir, err := filepath.Abs(r.dir)
	if err != nil {
		return err
	}
	cfg := testcluster.Config{
		Dir: dir, Doozerd: b.doozerd, Members: r.members, Rights: []string{"write " + filesDir + "/**"},
		DialContext: configAt(r.wan, r.programsSite()).DialContext,
	}
	for site := range r.members {
		cfg.Hosts = append(cfg.Hosts, testcluster.Host{IP: hostOf(site), Enter: r.enterCommand(site)})
	}
	if r.balanced {
		cfg.Settings = []string{"hosts = " + hostOf(r.programsSite())}
	}
	cluster, err := testcluster.StartCluster(ctx, cfg)
	if err != nil {
		return err
	}
	r.cluster = cluster
	cluster.HTTPClient().CloseIdleConnections()
	for site, m := range cluster.Machines {
		r.nodes[site] = m.Process
	}

	dial := func(ctx context.Context, site int, addr string) (doozerClient, error) {
		config := cluster.User.Config()
		config.DialContext, config.Pinned = configAt(r.wan, site).DialContext, site != r.programsSite()
		if r.balanced && !config.Pinned {
			config = withFirewall(config, addr)
		}
		c, err := config.Dial(ctx, addr)
		return doozerClient{c}, err
	}
	for site, m := range cluster.Machines {
		c, err := dial(ctx, site, m.Addr)
		if err != nil {
			return err
		}
		r.clients[site] = c
	}
	r.dialSessionless = func(ctx context.Context) (doozerClient, error) {
		return dial(ctx, r.programsSite(), cluster.User.Addr)
	}
	r.dialProgram = func(ctx context.Context) (libraryClient, <-chan struct{}, error) {
		c, err := r.dialSessionless(ctx)
		if err != nil {
			return nil, nil, err
		}
		session, err := c.NewSession(ctx)
		if err != nil {
			return nil, nil, errors.Join(err, c.Close())
		}
		return c, session.Done(), nil
	}
	return nil
}

// startEtcd starts a cluster whose leader is at the first site.
func (r *sickRun) startEtcd(ctx context.Context) error {
	members := lanOf(r.members)
	for site := range r.members {
		args, err := r.system.prepareNode(members, site, filepath.Join(r.dir, fmt.Sprint("node", site)))
		if err != nil {
			return err
		}
		if r.nodes[site], err = r.startAt(site, args...); err != nil {
			return err
		}
	}
	for site := range r.members {
		if err := r.connectSite(ctx, site); err != nil {
			return err
		}
	}

	r.dialProgram = func(ctx context.Context) (libraryClient, <-chan struct{}, error) {
		c, err := dialEtcdFrom(r.wan, r.programsSite(), strings.Split(members.allAddrs("", etcdPort), ","), r.etcdOptions...)
		if err != nil {
			return nil, nil, err
		}
		session, err := c.newSession(ctx)
		if err != nil {
			return nil, nil, errors.Join(err, c.Close())
		}
		return c, session.Done(), nil
	}
	return tryAgain(ctx, func(ctx context.Context) error { return r.system.checkRoles(ctx, r.clients[:r.members]) })
}

// applyLoad connects the programs, and measures both groups of clients during an ailment.
func (r *sickRun) applyLoad(ctx context.Context, a ailment, span time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, 2*span+triesTime)
	defer cancel()
	if err := r.clients[0].set(ctx, filePath(0), fileValue(0)); err != nil {
		return err
	}
	var streams []stream
	for site, c := range r.clients[:r.members] {
		if site != r.sickSite {
			streams = appendStreams(streams, c, pinnedGroup, sickRate/float64(r.members-1))
		}
	}
	if a.hasHeavyLoad() {
		streams = append(streams, r.heavyWrites())
	}
	var programs []libraryClient
	var sessions []<-chan struct{}
	for range sickPrograms {
		c, lost, err := r.dialProgram(ctx)
		if err != nil {
			return err
		}
		defer c.Close()
		programs, sessions = append(programs, c), append(sessions, lost)
		streams = appendStreams(streams, c, programsGroup, sickRate/sickPrograms)
	}

	if err := pauseFor(ctx, regionWarm); err != nil {
		return err
	}
	if before := countAtSite(programs, r.sickSite); before > 0 {
		defer time.AfterFunc(warmUpFor(span), func() {
			r.bench.printProgress("%s, %v: the member had %d programs, and has %d after %v",
				a.name, r.system, before, countAtSite(programs, r.sickSite), warmUpFor(span))
		}).Stop()
	}
	err := r.runWhileSick(ctx, a, warmUpFor(span), span, streams)
	for _, lost := range sessions {
		select {
		case <-lost:
			r.lostSessions++
		default:
		}
	}
	return err
}

// heavyWrites returns the heavy load. It is at the second site, which is never sick, and never has
// etcd's first leader.
func (r *sickRun) heavyWrites() stream {
	value := bytes.Repeat([]byte("x"), heavyBytes)
	return stream{row: sickRow(pinnedGroup, writes), rate: heavyRate, request: func(ctx context.Context) error {
		return r.clients[1].set(ctx, filesDir+"/heavy", value)
	}}
}

// warmUpFor returns the time from the onset of an ailment until latency counts.
func warmUpFor(span time.Duration) time.Duration { return min(span, sickWarm) }

// countAtSite counts Doozer's clients at a member. Those of etcd use all members in turn.
func countAtSite(programs []libraryClient, site int) (count int) {
	for _, p := range programs {
		if c, isDoozer := p.(doozerClient); isDoozer && strings.HasPrefix(c.Addr(), hostOf(site)+":") {
			count++
		}
	}
	return count
}

// runWhileSick runs streams during an ailment.
func (r *sickRun) runWhileSick(ctx context.Context, a ailment, warm, span time.Duration, streams []stream) error {
	running := newGroup(ctx)
	sick, cure := context.WithCancel(running.ctx)
	running.start(func(context.Context) error { return a.cause(sick, r) })
	err := r.runStreams(running.ctx, warm, span, streams)
	cure()
	err = errors.Join(err, running.wait())
	for site, node := range r.nodes[:r.members] {
		if wasKilled := a.killsMember() && site == r.sickSite; !node.Alive() && !wasKilled {
			err = errors.Join(err, fmt.Errorf("%s has ended: %s", node.Name, node.Stderr.Tail()))
		}
	}
	return err
}

// appendStreams adds a client's writes of its own file, and its reads of the first file.
func appendStreams(streams []stream, c libraryClient, group string, rate float64) []stream {
	own := 1 + len(streams)
	write := func(ctx context.Context) error { return c.set(ctx, filePath(own), fileValue(own)) }
	read := func(ctx context.Context) error { return readFirstFile(ctx, c) }
	return append(streams,
		stream{row: sickRow(group, writes), rate: rate, request: write},
		stream{row: sickRow(group, reads), rate: rate, request: read})
}

// readFirstFile reads the file that never changes, and checks its value.
func readFirstFile(ctx context.Context, c libraryClient) error {
	value, err := c.get(ctx, filePath(0))
	if err == nil && !bytes.Equal(value, fileValue(0)) {
		err = fmt.Errorf("%w: file 0 has value %q", errWrong, value)
	}
	return err
}
