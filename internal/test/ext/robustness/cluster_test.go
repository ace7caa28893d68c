package robustness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/freeaddr"
	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/internal/test/kit/seeded"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

const (
	members = 3
	poll    = 50 * time.Millisecond // between two looks at a condition
)

// cluster is three hosts, and the server of the witness. Only one goroutine may use it.
type cluster struct {
	dir      string      // for journals and logs
	rand     seeded.Rand // for the faults
	net      *network
	nodes    *testcluster.Cluster
	hosts    []*host
	witness  *program
	observer *clientv3.Client // of the witness's server
	started  []*testcluster.Process
}

// host runs a node with its journal, and a doozer-etcd.
type host struct {
	node, server *program
	probe        *clientv3.Client // of the server; its requests are not recorded
}

// program is a doozerd or a doozer-etcd, which can start again with the same command line.
type program struct {
	name    string
	host    int
	launch  func() (*testcluster.Process, error)
	addr    string // at which it listens
	public  string // at which others reach a node
	relay   *relay.Relay
	process *testcluster.Process // the latest one
}

func (p *program) String() string { return p.name }

// newCluster prepares a cluster in a folder. Only a relayed one has links that can be cut, which
// costs processor time. The caller must close it.
func newCluster(ctx context.Context, dir string, relayed bool) (*cluster, error) {
	served, err := freeaddr.ReserveRange("127.0.0.1", members+1)
	if err != nil {
		return nil, err
	}
	nodes, err := testcluster.NewCluster(ctx, testcluster.Config{Dir: dir, Members: members})
	if err != nil {
		return nil, err
	}
	private := nodes.Addrs()
	if relayed {
		if private, err = freeaddr.ReserveRange("127.0.0.1", members); err != nil {
			return nil, err
		}
	}

	c := &cluster{dir: dir, net: newNetwork(), nodes: nodes}
	c.witness = c.newServer("witness", outside, strings.Join(nodes.Addrs(), ","), served[members])
	for i, m := range nodes.Machines {
		name := string(rune('A' + i))
		m.Flags = []string{"-listen", private[i], "-advertise", m.Addr}
		node := &program{name: "node-" + name, host: i, addr: private[i], public: m.Addr}
		node.launch = func() (*testcluster.Process, error) {
			err := nodes.Start(i)
			return m.Process, err
		}
		c.hosts = append(c.hosts, &host{node: node, server: c.newServer("server-"+name, i, private[i], served[i])})
	}
	return c, nil
}

// newServer returns a doozer-etcd that listens at addr. The checker's clients can neither log in nor
// use TLS, so the server does both for them. The witness and the first host have the cluster's
// secret, as the servers that nodes start. The others are the user, who cannot read all of /ctl.
func (c *cluster) newServer(name string, host int, nodes, addr string) *program {
	return &program{name: name, host: host, addr: addr, launch: func() (*testcluster.Process, error) {
		cmd := exec.Command("doozer-etcd", "-a", nodes, "-tlsca", c.nodes.CA, "-l", addr,
			"-watch-progress-notify-interval", "250ms", "-users-only=false")
		login := "DOOZER_USER=" + c.nodes.User.Secret
		if host == outside || host == 0 {
			login = "DOOZER_RWSECRET=" + c.nodes.Admin.Secret
		}
		cmd.Env = append(os.Environ(), login)
		return testcluster.Start(name, cmd)
	}}
}

// open starts all programs, adds the servers' user, and waits until they serve.
func (c *cluster) open(ctx context.Context) (err error) {
	if c.observer, err = dial(c.witness.addr); err != nil {
		return err
	}
	var servers []*program
	for _, h := range c.hosts {
		if h.probe, err = dial(h.server.addr); err != nil {
			return err
		}
		if err := c.start(ctx, h.node); err != nil {
			return err
		}
		servers = append(servers, h.server)
	}

	if err := c.nodes.AwaitReady(ctx); err != nil {
		return err
	}
	if c.nodes.User, err = c.nodes.AddUser(ctx, "app", "write /etcd/**"); err != nil {
		return err
	}

	// The witness goes first, because a user cannot create the mark of deletions.
	if err := c.start(ctx, c.witness); err != nil {
		return err
	}
	if _, err := latestAt(ctx, c.witness, c.observer); err != nil {
		return err
	}
	if err := c.start(ctx, servers...); err != nil {
		return err
	}
	return c.awaitService(ctx)
}

// dial returns a client that notices soon when its server is back.
func dial(addr string) (*clientv3.Client, error) {
	soon := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: poll, MaxDelay: poll}, MinConnectTimeout: time.Minute}
	return clientv3.New(clientv3.Config{
		Endpoints: []string{addr}, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithConnectParams(soon)},
	})
}

// programs returns the programs of all hosts.
func (c *cluster) programs() (all []*program) {
	for _, h := range c.hosts {
		all = append(all, h.node, h.server)
	}
	return all
}

// endpoints returns the addresses for the checker's clients.
func (c *cluster) endpoints() (addrs []string) {
	for _, h := range c.hosts {
		addrs = append(addrs, h.server.addr)
	}
	return addrs
}

// start starts programs that do not run.
func (c *cluster) start(ctx context.Context, programs ...*program) (err error) {
	for _, p := range programs {
		if p.public != "" && p.public != p.addr {
			if p.relay, err = c.net.startRelay(ctx, p.host, p.public, p.addr); err != nil {
				return err
			}
		}
		if p.process, err = p.launch(); err != nil {
			return err
		}
		p.process.Name = p.name
		c.started = append(c.started, p.process)
		c.net.place(p.process.Cmd.Process.Pid, p.host, p.process.Ended())
	}
	return nil
}

// signal sends a signal to programs, and to the journals that they have started.
func signal(s syscall.Signal, programs ...*program) {
	for _, p := range programs {
		if p.process != nil {
			p.process.SignalGroup(s)
		}
	}
}

// kill ends programs. It stops them first, so that none can react to the end of another one.
func kill(programs ...*program) {
	signal(syscall.SIGSTOP, programs...)
	signal(syscall.SIGKILL, programs...)
	for _, p := range programs {
		if p.process != nil {
			<-p.process.Ended()
		}
		if p.relay != nil {
			p.relay.StopListening() // a cut also delays the ends of connections
		}
	}
}

// stop asks a program to end, and waits for that. An exit status other than 0 is an error.
func (p *program) stop(ctx context.Context) error {
	p.process.Signal(syscall.SIGTERM)
	select {
	case <-p.process.Ended():
		kill(p)
		if state := p.process.Cmd.ProcessState; !state.Success() {
			return fmt.Errorf("%v has ended: %v", p, state)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%v does not end: %w", p, context.Cause(ctx))
	}
}

// awaitService waits until all nodes serve, and all servers answer a linearizable read.
func (c *cluster) awaitService(ctx context.Context) error {
	for _, h := range c.hosts {
		if _, err := h.node.process.AwaitNode(ctx); err != nil {
			return err
		}
		if _, err := latestAt(ctx, h.server, h.probe); err != nil {
			return err
		}
	}
	return nil
}

// latestAt returns the latest revision, as soon as a server answers its client.
func latestAt(ctx context.Context, server *program, by *clientv3.Client) (rev int64, err error) {
	var failed error
	err = server.process.Await(ctx, "it answers", func() bool {
		limited, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		var a *clientv3.GetResponse
		if a, failed = by.Get(limited, "probe"); failed == nil {
			rev = a.Header.Revision
		}
		return failed == nil
	})
	if err != nil {
		return 0, errors.Join(err, failed)
	}
	return rev, nil
}

// awaitWrites waits until the server of a host has shown n new revisions.
func (h *host) awaitWrites(ctx context.Context, n int) error {
	for seen := make(map[int64]bool); len(seen) <= n; wait.Sleep(ctx, poll) {
		rev, err := latestAt(ctx, h.server, h.probe)
		if err = errors.Join(err, context.Cause(ctx)); err != nil {
			return fmt.Errorf("waiting for writes at %v: %w", h.server, err)
		}
		seen[rev] = true
	}
	return nil
}

// close ends all programs, and writes their logs to the folder. It returns an error if one has
// crashed, or has ended by itself.
func (c *cluster) close() (err error) {
	all := append(c.programs(), c.witness)
	for _, p := range all {
		if p.process != nil && !p.process.Alive() && p.process.Cmd.ProcessState.ExitCode() > 0 {
			err = errors.Join(err, fmt.Errorf("%v has ended: %v", p, p.process.Cmd.ProcessState))
		}
	}
	kill(all...)
	c.nodes.Close()

	clients := []*clientv3.Client{c.observer}
	for _, h := range c.hosts {
		clients = append(clients, h.probe)
	}
	for _, client := range clients {
		if client != nil {
			client.Close()
		}
	}

	logs := make(map[string]string)
	for _, p := range c.started {
		logs[p.Name] += p.Stderr.String()
		err = errors.Join(err, p.Crashed())
	}
	for name, text := range logs {
		err = errors.Join(err, os.WriteFile(filepath.Join(c.dir, name+".log"), []byte(text), 0o666))
	}
	return err
}
