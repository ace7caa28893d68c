package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto"
)

// The size and the span of the smaller agedCluster of the table.
const (
	agedSize = 30_000
	agedSpan = 20 * time.Millisecond
)

// agedCluster is the cluster of the manual, with three nodes and TLS, after it has been lived in. All
// requests go to its first node. For a size of n it has:
//
//   - /big with n files, of which the restricted user sees a tenth, and quotas;
//   - /ttl with n/10 files that have a TTL, and n/100 sessions with a service instance each;
//   - n/3 keys of etcd's API after a compaction, and n/100 leases with a key each;
//   - n/30 watchers of one file each, and n/100 watchers of one key each;
//   - a full history of 2n changes, with two deletions of /gone and its n/10 files with a TTL.
//
// A writer and bystanders use it meanwhile: see growth_bystanders.go.
type agedCluster struct {
	*system
	size   int
	span   time.Duration  // the time for which a round repeats a request, and for which the cluster then has to be quiet
	pids   []int          // the process ids of the nodes, their journals and their gateways
	doozer *client.Client // an administrator's client, for the preparations

	administrator, restricted agedLogin

	forgotten int64     // a revision that only the journal has, after those of system.writeFiles
	old       []int64   // revisions of the writer before the large deletions
	oldTime   time.Time // a time before the large deletions
	deleted   int64     // the revision of the last large deletion
	session   string    // a session that needs no renewal
	lease     int64     // a lease of etcd's API with one key, which needs no renewal
	calls     int       // counts the requests, for unique names
	isUnwell  bool      // awaitWell has given up

	writer     agedWriter
	bystanders bystanders
	running    sync.WaitGroup // the goroutines of the watchers, the writer and the bystanders
}

// agedLogin has the connections of one user to the first node.
type agedLogin struct {
	login
	verbs *verbConn
	etcd  *clientv3.Client
}

// The numbers of things in the cluster.
func (c *agedCluster) keys() int     { return c.size / 3 }
func (c *agedCluster) expiring() int { return c.size / 10 }
func (c *agedCluster) watchers() int { return c.size / 30 }
func (c *agedCluster) sessions() int { return c.size / 100 }

// leastHistory keeps the old revisions of a test's small cluster readable.
const leastHistory = 4000

// longLease is the lease, in seconds, of the sessions that are not renewed.
const longLease = 3600

// start returns the starter of the cluster. Its goroutines run until the starter's context ends.
func (c *agedCluster) start(b build) starter {
	return func(ctx context.Context, s *system) error {
		c.system = s
		cfg := testcluster.Config{
			Ports: []string{"-etcd"}, Flags: []string{"-hist", strconv.Itoa(max(2*c.size, leastHistory))},
			Rights: []string{"write /app/**", "read /big/*7", "write /etcd/k*"},
		}
		if err := b.shippedWith(cfg)(ctx, s); err != nil {
			return err
		}
		for _, step := range []func(context.Context) error{
			c.connect, c.addFiles, c.addSessions, c.addKeys, c.addHistory, c.verifyJournals, c.addWatchers, c.startBystanders,
		} {
			if err := step(ctx); err != nil {
				return err
			}
		}
		for _, p := range s.procs {
			c.pids = append(append(c.pids, p.Cmd.Process.Pid), testcluster.Children(p.Cmd.Process.Pid)...)
		}
		return nil
	}
}

func (c *agedCluster) connect(ctx context.Context) (err error) {
	starting, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	if err := c.cluster.AwaitEtcd(starting); err != nil {
		return err
	}
	if c.doozer, err = c.cluster.Admin.Dial(ctx); err != nil {
		return err
	}
	c.clients = append(c.clients, c.doozer)

	c.administrator.login, c.restricted.login = c.admin, c.user
	for l, name := range map[*agedLogin]string{&c.administrator: "root:", &c.restricted: ""} {
		if l.verbs, err = c.dialVerbs(ctx, l.login); err != nil {
			return err
		}
		named := login{TLS: l.TLS, Secret: name + l.Secret}
		if l.etcd, err = named.newEtcdClient(c.cluster.PortAddrs("-etcd")[:1]); err != nil {
			return err
		}
		c.clients = append(c.clients, l.etcd)
	}
	return nil
}

// setFiles sets n files, whose paths have a number with seven digits after a prefix.
func (c *agedCluster) setFiles(ctx context.Context, prefix string, n int, haveTTL bool) error {
	return commitAll(ctx, c.doozer, n, func(t *client.Txn, i int) {
		path := fmt.Sprintf("%s%07d", prefix, i)
		if t.Set(path, client.Clobber, fmt.Appendf(nil, "value-%07d", i)); haveTTL {
			t.Set(ctl.Links+path, client.Clobber, ctl.FormatLifetime(longLease*time.Second))
		}
	})
}

func (c *agedCluster) addFiles(ctx context.Context) (err error) {
	quota := []byte("1000000000")
	c.forgotten, err = c.doozer.Commit(ctx, new(client.Txn).
		Set(ctl.Quotas+"/app", client.Clobber, quota).Set(ctl.Quotas+"/big", client.Clobber, quota).
		Set("/app/first", client.Clobber, []byte("first")).Set("/zz", client.Clobber, nil))
	return errors.Join(err, c.setFiles(ctx, "/big/", c.size, false), c.setFiles(ctx, "/ttl/", c.expiring(), true))
}

// sessionInAnswer finds the name in the answer about a new session.
var sessionInAnswer = regexp.MustCompile(`"session":"(\w+)"`)

func (c *agedCluster) addSessions(ctx context.Context) error {
	names := make([]string, c.sessions())
	err := forEach(ctx, len(names), func(i int) error {
		target := fmt.Sprint(c.cluster.URLs()[0], "/v1/sessions?lease=", longLease)
		answer, err := fetch(ctx, c.cluster.HTTPClient(), http.MethodPost, target, c.admin.Secret)
		if found := sessionInAnswer.FindSubmatch(answer); found != nil {
			names[i] = string(found[1])
		}
		return err
	})
	if err != nil {
		return err
	}
	c.session = names[0]
	return commitAll(ctx, c.doozer, len(names), func(t *client.Txn, i int) {
		path := fmt.Sprintf("/services/s%d/i%d", i/10, i)
		t.Set(path, client.Missing, fmt.Appendf(nil, "10.0.%d.%d:80", byte(i>>8), byte(i))).
			Set(ctl.Links+path, client.Missing, []byte(names[i]))
	})
}

// addKeys writes most keys as files, which is quicker than etcd's API.
func (c *agedCluster) addKeys(ctx context.Context) error {
	etcd := c.administrator.etcd
	err := forEach(ctx, c.sessions(), func(i int) error {
		lease, err := etcd.Grant(ctx, longLease)
		if err != nil {
			return err
		}
		if i == 0 {
			c.lease = int64(lease.ID)
		}
		_, err = etcd.Put(ctx, fmt.Sprintf("leased%07d", i), "", clientv3.WithLease(lease.ID))
		return err
	})
	if err := errors.Join(err, c.setFiles(ctx, "/etcd/k", c.keys(), false)); err != nil {
		return err
	}
	rev, err := c.doozer.Rev(ctx)
	if err == nil {
		_, err = etcd.Compact(ctx, rev)
	}
	return err
}

// addHistory makes the changes that follow the old revisions.
func (c *agedCluster) addHistory(ctx context.Context) (err error) {
	if _, err := c.doozer.Set(ctx, "/app/file", client.Clobber, []byte("old")); err != nil {
		return err
	}
	if c.old, err = c.writer.writeMany(ctx, c.doozer); err != nil {
		return err
	}
	c.oldTime = time.Now()

	for range 2 {
		if err := c.setFiles(ctx, "/gone/", c.expiring(), true); err != nil {
			return err
		}
		if c.deleted, err = c.doozer.Commit(ctx, new(client.Txn).DelRange(client.Range{Dir: "/gone"}, client.Clobber)); err != nil {
			return err
		}
	}
	if _, err := c.doozer.Set(ctx, "/app/file", client.Clobber, []byte("new")); err != nil {
		return err
	}
	_, err = c.writer.writeMany(ctx, c.doozer)
	return err
}

// addDoomed writes the files and the keys that the watchers watch, and that some requests delete.
func (c *agedCluster) addDoomed(ctx context.Context) error {
	return c.setFiles(ctx, "/doomed/", c.keys(), false)
}

func (c *agedCluster) addDoomedKeys(ctx context.Context) error {
	return c.setFiles(ctx, "/etcd/doomed", c.keys(), false)
}

// watchesPerConn is below a node's limit for one connection.
const watchesPerConn = 1000

// addWatchers opens watches whose clients read all changes, and ignore them.
func (c *agedCluster) addWatchers(ctx context.Context) error {
	for first := 0; first < c.watchers(); first += watchesPerConn {
		conn, err := c.dialVerbs(ctx, c.admin)
		if err != nil {
			return err
		}
		var requests []byte
		for i := first; i < min(first+watchesPerConn, c.watchers()); i++ {
			path := fmt.Sprintf("/doomed/%07d", i*c.keys()/c.watchers())
			requests = proto.AppendFrame(requests, &proto.Request{Tag: new(int32(i)), Verb: proto.Request_WATCH.Enum(), Path: &path})
		}
		if _, err := conn.Write(requests); err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		c.running.Go(func() { _, _ = io.Copy(io.Discard, conn) }) // it ends with an error, when conn is closed
	}

	for i := range c.sessions() {
		changes := c.administrator.etcd.Watch(ctx, fmt.Sprintf("doomed%07d", i*c.keys()/c.sessions()))
		c.running.Go(func() {
			for range changes {
			}
		})
	}
	return await(ctx, c.procs[0], "the node has all watches", func() bool {
		status, err := c.cluster.Get(ctx, 0, "/metrics")
		found := watchesInMetrics.FindSubmatch(status)
		if err != nil || found == nil {
			return false
		}
		open, _ := strconv.ParseFloat(string(found[1]), 64)
		return int(open) >= c.watchers()
	})
}

// watchesInMetrics finds the number of a node's open watches.
var watchesInMetrics = regexp.MustCompile(`(?m)^doozerd_client_watches (\S+)`)

// processorTime returns the user and system time of all nodes, journals and gateways.
func (c *agedCluster) processorTime() (sum time.Duration) {
	for _, pid := range c.pids {
		sum += processorTimeOf(pid)
	}
	return sum
}

// mostSpans limits the wait of awaitQuiet.
const mostSpans = 250

// awaitQuiet waits until the cluster has finished the work of earlier requests, and uses less than a
// quarter of a core. It returns the processor time at which the quiet began.
func (c *agedCluster) awaitQuiet() time.Duration {
	for began, before := time.Now(), c.processorTime(); ; {
		time.Sleep(c.span)
		now := c.processorTime()
		if now-before < c.span/4 || time.Since(began) > mostSpans*c.span {
			return before
		}
		before = now
	}
}

// awaitWell waits until the nodes have recovered from earlier rows. A request that keeps all cores busy
// can make a member seem slow for some seconds, and meanwhile other requests cost more. If the cluster
// does not recover, the later rows are measured as it is.
func (c *agedCluster) awaitWell(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 6*mostSpans*c.span)
	defer cancel()
	c.isUnwell = c.isUnwell || c.cluster.AwaitWell(ctx) != nil
}
