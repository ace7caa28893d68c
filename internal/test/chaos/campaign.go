package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/consistency"
	"github.com/ha/doozer/internal/test/kit/seeded"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// campaign is one cluster under faults and load. After each outage it must continue by itself, with
// its data.
type campaign struct {
	*options
	dir     string // for logs, disks and histories
	net     network
	cluster *testcluster.Cluster
	hosts   []*host
	members int     // the other hosts are spares
	can     ability // to cause faults
	fast    bool    // the cluster is in the fast mode, not in the durable one

	history
	keys       consistency.Keyring
	workers    int          // how many there are
	checking   sync.RWMutex // the workers do operations only while it is not locked
	mirrors    []*client.Mirror
	watchers   []*consistency.Watcher
	counters   []*consistency.Counter
	samples    consistency.Notes[sample]
	background sync.WaitGroup
	rollbacks  []consistency.Rollback // all lines of /ctl/recovery/lost in earlier rounds
	total      result
}

// errViolated says that a promise was broken. The text after it says which.
var errViolated = errors.New("VIOLATED")

// patience limits the wait for anything that must happen by itself. On an idle machine it takes a
// fraction of this time.
const patience = 30 * time.Second

// runCampaign runs a cluster of that many members. After a failure it prints how to repeat it, and
// keeps the logs and journals.
func (opt *options) runCampaign(ctx context.Context, members int) (err error) {
	dir, err := os.MkdirTemp("", "chaos-")
	if err != nil {
		return err
	}
	hosts := members
	if opt.recoveries == 0 { // with or without a spare
		hosts += rand.New(rand.NewPCG(opt.seed, uint64(members))).IntN(2)
	}
	w, why := newNetwork(hosts)
	if why != nil {
		fmt.Printf("no namespaces: %v\n", why)
	}
	c := &campaign{options: opt, dir: dir, net: w, members: members, fast: opt.seed/2%2 == 1}
	c.rand = seeded.New(opt.seed)
	c.began = time.Now()
	if w.canCut() {
		c.can = canCut
	}
	mode := "durable"
	if c.fast {
		mode = "fast"
	}
	fmt.Printf("seed %d: %d members and %d spare in the %s mode; %v\n", opt.seed, members, hosts-members, mode, w)

	err = c.run(ctx, hosts)
	for _, h := range c.hosts {
		for _, p := range h.processes() {
			p.Kill()
		}
		keepAs := ""
		if err != nil {
			keepAs = filepath.Join(dir, "journal-"+h.String())
			err = errors.Join(err, h.saveLogs(dir))
		}
		err = errors.Join(err, h.disk.close(keepAs))
	}
	err = errors.Join(err, w.close())
	fmt.Printf("all: %v\n%s", c.total, summarizeLogs(c.hosts))
	if err == nil {
		return os.RemoveAll(dir)
	}
	fmt.Printf("logs are in %s\n", dir)
	return err
}

func (c *campaign) run(ctx context.Context, hosts int) (err error) {
	c.cluster, err = testcluster.NewCluster(ctx, testcluster.Config{
		Dir: c.dir, Members: c.members, Spares: hosts - c.members, Hosts: c.net.hosts(), Doozerd: c.bin,
		Settings: []string{fmt.Sprint("timeout = ", c.timeout), fmt.Sprint("fast-writes = ", c.fast)},
	})
	if err != nil {
		return err
	}
	defer c.cluster.Close()

	if err := c.boot(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer c.background.Wait()
	defer cancel()
	if err := c.startClients(ctx); err != nil {
		return err
	}
	if c.recoveries == 0 {
		kinds, err := choose(stormFaults(), c.faults, c.can)
		if err != nil {
			return err
		}
		storm := planStorm(rand.New(rand.NewPCG(c.seed, uint64(c.members))), kinds, hosts, c.span, c.timeout)
		return c.runRound(ctx, 0, storm)
	}

	kinds, err := choose(outageKinds, c.faults, c.can)
	if err != nil {
		return err
	}
	for round := c.round; round < c.round+c.recoveries; round++ {
		plan := planOutage(kinds, c.seed, round, hosts)
		for i := range plan.steps {
			plan.steps[i].pause = min(plan.steps[i].pause, c.longest)
			if plan.steps[i].late {
				plan.steps[i].pause = c.timeout + 2*time.Second
			}
		}
		if err := c.runRound(ctx, round, plan); err != nil {
			return fmt.Errorf("%w\nrepeat it with -recoveries 1 -round %d -seed %d -nodes %d -longest %v -faults %q",
				err, round, c.seed, c.members, c.longest, c.faults)
		}
	}
	return nil
}

// boot starts all hosts, which found a cluster, and adds the user.
func (c *campaign) boot(ctx context.Context) error {
	for i, m := range c.cluster.Machines {
		d := &disk{dir: filepath.Join(c.dir, "disk-"+hostName(i))}
		if err := os.Mkdir(d.dir, 0o700); err != nil {
			return err
		}
		if err := d.mount(64 + 8*int(c.tree>>20)); err == nil {
			c.can |= canFill
		} else if i == 0 {
			fmt.Println("no disks of their own:", err)
		}

		h := &host{cluster: c.cluster, index: i, disk: d}
		h.addr.Store(new(m.Addr))
		c.hosts = append(c.hosts, h)
	}

	for _, h := range c.hosts {
		if err := errors.Join(c.startNode(h), c.startJournal(h)); err != nil {
			return err
		}
	}

	if err := c.awaitWhole(ctx); err != nil {
		return fmt.Errorf("at the start: %w", err)
	}
	if err := c.addUser(ctx); err != nil {
		return err
	}
	return c.hosts[0].ask(ctx, 10*patience, func(ctx context.Context, one *client.Client) error {
		return fillTree(ctx, one, int(c.tree))
	})
}

// addUser adds the user of the load. A durable write follows, so that no outage in the fast mode
// loses the user.
func (c *campaign) addUser(ctx context.Context) (err error) {
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if c.cluster.User, err = c.cluster.AddUser(limited, "app", "write /chaos/**"); err != nil {
		return err
	}
	return c.awaitWhole(ctx)
}

// The lease of the lock's holders. Most outages outlast the short one, and few the long one. Then a
// holder can still believe in a lock whose file the recovered tree lacks.
const (
	shortLease = "2s"
	longLease  = "8s"
)

// changeLease makes the lease short, and long again for a moment, until the context ends. So some
// outages undo that after sessions were renewed. If the lease were long more often, the sessions
// that such outages end would keep the lock from all others.
func (c *campaign) changeLease(ctx context.Context, one *client.Client) {
	for lease, most := shortLease, time.Second; wait.Sleep(ctx, c.rand.Duration(most)); {
		short, cancel := context.WithTimeout(ctx, opTime)
		_, err := one.Set(short, ctl.Lease, client.Clobber, []byte(lease))
		cancel()
		switch {
		case err != nil: // as during outages
		case lease == shortLease:
			lease, most = longLease, 20*time.Second
		default:
			lease, most = shortLease, time.Second
		}
	}
}

// fillTree writes files of the given size together.
func fillTree(ctx context.Context, one *client.Client, size int) error {
	const part = 64 << 10
	for i := range size / part {
		value := bytes.Repeat(fmt.Appendf(nil, "%8d", i), part/8)
		if _, err := one.Set(ctx, fmt.Sprintf("/chaos/large/%d", i), client.Clobber, value); err != nil {
			return err
		}
	}
	return nil
}

// startClients starts everything that uses the cluster during the outages.
func (c *campaign) startClients(ctx context.Context) error {
	for i, h := range c.hosts {
		one, err := c.startClient(ctx, c.cluster.User, i)
		if err != nil {
			return err
		}
		w := &consistency.Watcher{Name: fmt.Sprintf("the watcher that began at host %v", h), One: one}
		c.watchers = append(c.watchers, w)
		c.background.Go(func() { w.Run(ctx) })
		c.startCounter(ctx, one)
		for _, p := range probes() {
			c.background.Go(func() { c.runProbe(ctx, h, p) })
		}
		for range 2 {
			w := c.newWorker()
			c.background.Go(func() { h.repeat(ctx, pace, opTime, w.doOperation) })
		}
	}

	for i := range 3 {
		one, err := c.startClient(ctx, c.cluster.User, i)
		if err != nil {
			return err
		}
		c.background.Go(func() { c.runHolder(ctx, i, one) })
	}

	for range 2 {
		one, err := c.startClient(ctx, c.cluster.User, 0)
		if err != nil {
			return err
		}
		w := c.newWorker()
		c.background.Go(func() {
			for wait.Sleep(ctx, pace) {
				_ = w.doOperation(one) // this client finds another node itself
			}
		})
		m, err := one.Mirror(ctx, consistency.Tree+"**")
		if err != nil {
			return err
		}
		c.mirrors = append(c.mirrors, m)
	}

	one, err := c.startClient(ctx, c.cluster.Admin, 0)
	if err != nil {
		return err
	}
	if c.seed%2 == 0 {
		c.background.Go(func() { c.changeLease(ctx, one) })
	} else if _, err := one.Set(ctx, ctl.Lease, client.Clobber, []byte(longLease)); err != nil {
		return err
	}
	c.startWebHolders(ctx)
	c.background.Go(func() { c.writeSamples(ctx) })
	return nil
}

// startClient returns a client that finds its nodes itself, beginning with the host first. It is
// closed with the context.
func (c *campaign) startClient(ctx context.Context, login testcluster.Login, first int) (*client.Client, error) {
	short, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	all := c.addresses()
	nodes := url.Values{"ca": slices.Concat(all[first:], all[:first])}
	one, err := login.Config().Dial(short, "doozer:?"+nodes.Encode())
	if err == nil {
		c.background.Go(func() {
			<-ctx.Done()
			one.Close()
		})
	}
	return one, err
}

// runRound causes an outage, and checks everything after it.
func (c *campaign) runRound(ctx context.Context, round int, plan outage) error {
	begin := c.now()
	run := newOutageRun(c, plan)
	err := run.runSteps(ctx)
	if err == nil {
		err = c.awaitWhole(ctx)
	}
	if err != nil {
		return errors.Join(ctx.Err(), fmt.Errorf("%v: %w", plan, err))
	}

	pause := longestGap(c.served.Take(), max(begin, lastNeeded(run.ready)), c.now())
	res, err := c.checkRound(ctx, run.known())
	res.pause = pause
	c.total.add(res)
	fmt.Printf("%4d %-21s %5.1f s; %v\n", round, plan.name, (c.now() - begin).Seconds(), res)
	if err == nil && pause > c.bound {
		err = fmt.Errorf("%w: it served %v after the last start that it needed", errViolated, pause)
	}
	if err != nil {
		return fmt.Errorf("%v: %w", plan, err)
	}
	return nil
}
