package robustness

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/procfs"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/relay"
)

// outside is the host of programs that no cut affects.
const outside = -1

// network relays the connections to nodes, so that a test can cut links without root privileges. A
// cut link delays all bytes until it is restored, as TCP does when packets are lost.
type network struct {
	mu    sync.Mutex
	cuts  map[[2]int]bool // by sender and receiver
	hosts map[int]int     // by the ids of the processes that run
}

func newNetwork() *network {
	return &network{cuts: make(map[[2]int]bool), hosts: make(map[int]int)}
}

// cut cuts the link between two hosts in both directions.
func (n *network) cut(a, b int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cuts[[2]int{a, b}], n.cuts[[2]int{b, a}] = true, true
}

// restore restores all links.
func (n *network) restore() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cuts)
}

// place notes that a process runs on a host, until ended is closed.
func (n *network) place(pid, host int, ended <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts[pid] = host
	go func() {
		<-ended
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.hosts, pid)
	}()
}

// isCut reports whether a link is cut. It calls from only during a cut, because that is slow.
func (n *network) isCut(from func() int, to int) bool {
	n.mu.Lock()
	whole := len(n.cuts) == 0
	n.mu.Unlock()
	if whole {
		return false
	}

	link := [2]int{from(), to}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cuts[link]
}

// hostOf returns the host of the process that has opened a connection. All use the same IP address,
// so it asks Linux for the owner of the socket.
func (n *network) hostOf(conn net.Conn) int {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return outside
	}
	from, to := conn.RemoteAddr().(*net.TCPAddr).Port, conn.LocalAddr().(*net.TCPAddr).Port
	for range 3 { // the list can miss a socket while others are opened
		//lint:ignore SA1019 its replacement is faster with many sockets, but needs a further module
		sockets, _ := fs.NetTCP()
		for _, s := range sockets {
			if int(s.LocalPort) == from && int(s.RemPort) == to {
				return n.hostWith(fmt.Sprintf("socket:[%d]", s.Inode))
			}
		}
	}
	return outside
}

// hostWith returns the host of the process that has a file open.
func (n *network) hostWith(file string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	for pid, host := range n.hosts {
		if p, err := procfs.NewProc(pid); err == nil {
			if files, _ := p.FileDescriptorTargets(); slices.Contains(files, file) {
				return host
			}
		}
	}
	return outside
}

// startRelay passes the connections at the address public to the address private of a host. The end
// of ctx ends the cuts.
func (n *network) startRelay(ctx context.Context, host int, public, private string) (*relay.Relay, error) {
	wrap := func(client, node net.Conn) (net.Conn, net.Conn, error) {
		from := sync.OnceValue(func() int { return n.hostOf(client) })
		awaitLink := func([]byte) {
			for n.isCut(from, host) && wait.Sleep(ctx, 10*time.Millisecond) {
			}
		}
		return relay.Tap(client, awaitLink), relay.Tap(node, awaitLink), nil
	}
	return relay.Start(ctx, relay.Config{Addr: public, Target: private, Wrap: wrap})
}
