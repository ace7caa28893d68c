package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/ha/doozer/internal/sys/netenv"
)

// zooKeeperJar is where Debian's package installs the server.
const zooKeeperJar = "/usr/share/java/zookeeper.jar"

var errNoZooKeeper = errors.New("the package zookeeper is not installed")

// zooKeeperConfig has the times of ZooKeeper's sample, and admits a whole fleet from one host.
const zooKeeperConfig = `
dataDir=%s
tickTime=2000
initLimit=10
syncLimit=5
maxClientCnxns=0
clientPortListenBacklog=4096
admin.enableServer=false
%s`

// startZooKeeper starts three servers.
func startZooKeeper(ctx context.Context, s *system) error {
	if _, err := os.Stat(zooKeeperJar); err != nil {
		return errNoZooKeeper
	}
	addrs, err := freeAddrs(9) // for clients, followers and elections
	if err != nil {
		return err
	}
	s.name, s.addrs, s.findLeader = "ZooKeeper", addrs[:3], s.findZooKeeperLeader

	var servers string
	for i, addr := range s.addrs {
		_, elections, _ := net.SplitHostPort(addrs[6+i])
		servers += fmt.Sprintf("server.%d=%s:%s;%s\n", 1+i, addrs[3+i], elections, addr)
	}
	for i := range s.addrs {
		dir, err := filepath.Abs(filepath.Join(s.dir, fmt.Sprint(i)))
		err = errors.Join(err, os.Mkdir(dir, 0o700),
			os.WriteFile(filepath.Join(dir, "myid"), fmt.Append(nil, 1+i), 0o600),
			os.WriteFile(dir+".cfg", fmt.Appendf(nil, zooKeeperConfig, dir, servers), 0o600))
		if err == nil {
			_, err = s.startProcess("java", "-Xms1G", "-Xmx1G", "-cp", zooKeeperJar,
				"org.apache.zookeeper.server.quorum.QuorumPeerMain", dir+".cfg")
		}
		if err != nil {
			return err
		}
	}
	_, err = s.findZooKeeperLeader(ctx)
	return err
}

// findZooKeeperLeader waits until all servers serve.
func (s *system) findZooKeeperLeader(ctx context.Context) (leader int, err error) {
	for i := 0; i < len(s.addrs) && err == nil; i++ {
		err = await(ctx, s.procs[i], "it serves", func() bool {
			mode, err := askZooKeeperMode(ctx, s.addrs[i])
			if mode == "leader" {
				leader = i
			}
			return err == nil
		})
	}
	return leader, err
}

// askZooKeeperMode returns "leader" or "follower".
func askZooKeeperMode(ctx context.Context, addr string) (string, error) {
	c, err := netenv.Dial(ctx, "tcp", addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	defer time.AfterFunc(3*time.Second, func() { c.Close() }).Stop()
	if _, err := io.WriteString(c, "srvr"); err != nil {
		return "", err
	}
	answer, err := io.ReadAll(c)
	for line := range strings.Lines(string(answer)) {
		if mode, ok := strings.CutPrefix(line, "Mode: "); ok {
			return strings.TrimSpace(mode), nil
		}
	}
	return "", errors.Join(fmt.Errorf("%s does not serve", addr), err)
}

// connectZooKeeper returns a client with small buffers, of which thousands fit into a process.
func connectZooKeeper(addrs []string, dial zk.Dialer, notify zk.EventCallback) (*zk.Conn, error) {
	c, _, err := zk.Connect(addrs, fleetLease, zk.WithDialer(dial), zk.WithEventCallback(notify),
		zk.WithLogger(log.New(io.Discard, "", 0)), zk.WithMaxBufferSize(4<<10), zk.WithMaxConnBufferSize(4<<10))
	return c, err
}

// zooKeeperCluster is a fleetCluster. Its library takes no contexts, and has time limits of its own.
type zooKeeperCluster struct {
	conn  *zk.Conn
	nodes *system
}

func dialZooKeeperCluster(ctx context.Context, s *system) (fleetCluster, error) {
	conn, err := connectZooKeeper(s.addrs, net.DialTimeout, nil)
	if err != nil {
		return nil, err
	}
	c := zooKeeperCluster{conn, s}
	if err := errors.Join(c.set(ctx, configDir, nil), c.set(ctx, programsDir, nil)); err != nil {
		conn.Close()
		return nil, err
	}
	return c, nil
}

func (c zooKeeperCluster) set(_ context.Context, path string, value []byte) error {
	_, err := c.conn.Set(path, value, -1)
	if errors.Is(err, zk.ErrNoNode) {
		_, err = c.conn.Create(path, value, zk.FlagPersistent, zk.WorldACL(zk.PermAll))
	}
	return err
}

func (c zooKeeperCluster) countMissing(_ context.Context, programs int) (int, error) {
	_, stat, err := c.conn.Get(programsDir)
	if err != nil {
		return 0, err
	}
	return programs - int(stat.NumChildren), nil
}

func (c zooKeeperCluster) checkNode(ctx context.Context, node int) error {
	_, err := askZooKeeperMode(ctx, c.nodes.addrs[node])
	return err
}

// Close implements io.Closer.
func (c zooKeeperCluster) Close() error {
	c.conn.Close()
	return nil
}
