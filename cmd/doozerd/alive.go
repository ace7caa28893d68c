package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
)

const (
	// healthTimeout bounds the answer of a node to a health check.
	healthTimeout = time.Second

	aliveAnswer = "ok"
)

// healthChecks answers "doozerd -alive" on a socket of its own, with the answers of /livez. So a
// check needs no port, certificate or secret, and works without the web page.
type healthChecks struct {
	l      net.Listener  // nil if the socket could not be opened
	within time.Duration // the time limit for the node's answer
	node   atomic.Pointer[statusAsker]
	start  atomic.Pointer[func() error] // an additional health check until the node has its first tree, or nil
}

// statusAsker is a node that can be asked for its status.
type statusAsker interface {
	Status(context.Context) (*proto.Status, error)
}

// healthSockets returns the name prefix of the health sockets, which all nodes in a container share. The
// process id and the -listen address follow the prefix. The sockets are abstract Unix sockets, because a
// container's file system may be read-only.
func healthSockets() (string, error) {
	space, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return "", fmt.Errorf("-alive needs Linux: %w", err)
	}
	return "@doozerd/" + space + "/", nil
}

// healthSocket returns the part of a health socket's name that follows the prefix. It truncates addr,
// because Linux limits the whole name to 108 bytes.
func healthSocket(pid int, addr string) string {
	return fmt.Sprintf("%d/%.60s", pid, addr)
}

// openHealth begins to answer health checks. While the node waits for its cluster, it is not queried,
// and counts as alive. After watchNode is called, the node has to answer within the given time.
func openHealth(addr string, within time.Duration, log *slog.Logger) *healthChecks {
	h := &healthChecks{within: within}
	prefix, err := healthSockets()
	if err == nil {
		h.l, err = net.Listen("unix", prefix+healthSocket(os.Getpid(), addr))
	}
	if err != nil {
		log.Debug("doozerd -alive will not find this node", "err", err)
		return h
	}
	go h.serve()
	return h
}

// checkUntilStart makes "doozerd -alive" fail whenever the given function returns an error, until the
// node has its first tree.
func (h *healthChecks) checkUntilStart(check func() error) { h.start.Store(&check) }

// watchNode makes the result of "doozerd -alive" depend on whether the node's event loop responds.
func (h *healthChecks) watchNode(node statusAsker) {
	h.start.Store(nil)
	h.node.Store(&node)
}

// forgetNode stops health checks from querying the node. It is called when the node gives up its cluster
// and looks for it again.
func (h *healthChecks) forgetNode() { h.node.Store(nil) }

// close stops answering health checks.
func (h *healthChecks) close() {
	if h.l != nil {
		h.l.Close()
	}
}

// serve answers one check after the other.
func (h *healthChecks) serve() {
	for {
		conn, err := h.l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(100 * time.Millisecond) // out of file descriptors, perhaps temporarily
			continue
		}
		h.answerCheck(conn)
	}
}

// answerCheck checks the node, sends the result, and closes the connection.
func (h *healthChecks) answerCheck(conn net.Conn) {
	defer conn.Close()
	answer := h.checkNode()
	_ = conn.SetDeadline(time.Now().Add(h.within))
	_, _ = io.WriteString(conn, answer) // the client may have disconnected
}

// checkNode returns aliveAnswer, or why the node is not alive. A node that has shut down counts as
// alive, as for /livez.
func (h *healthChecks) checkNode() string {
	if check := h.start.Load(); check != nil {
		if err := (*check)(); err != nil {
			return err.Error()
		}
	}

	node := h.node.Load()
	if node == nil {
		return aliveAnswer
	}
	ctx, cancel := context.WithTimeout(context.Background(), h.within)
	defer cancel()
	if _, err := (*node).Status(ctx); err != nil && !errors.Is(err, api.ErrReadonly) {
		return err.Error()
	}
	return aliveAnswer
}

// askAlive implements -alive: it checks the nodes that run on this machine, or in this container. It
// asks the nodes whose -listen is addr, or all nodes if none matches. It returns nil if at least one
// node runs and all that it asked are alive. within is the nodes' time limit for an answer.
func askAlive(ctx context.Context, addr string, within time.Duration) error {
	names, err := listHealthSockets()
	if err != nil {
		return err
	}
	if same := healthSocketsOf(names, addr); len(same) > 0 {
		names = same
	}

	alive := 0
	for _, name := range names {
		err := askSocket(ctx, name, within)
		if errors.Is(err, syscall.ECONNREFUSED) {
			continue // this node has just exited
		}
		if err != nil {
			return fmt.Errorf("not alive: %w", err)
		}
		alive++
	}

	if alive == 0 {
		return errors.New("no node runs here")
	}
	return nil
}

// listHealthSockets returns the names of the sockets of all nodes that run here.
func listHealthSockets() (names []string, err error) {
	prefix, err := healthSockets()
	if err != nil {
		return nil, err
	}

	sockets, err := os.ReadFile("/proc/net/unix")
	if err != nil {
		return nil, err
	}

	for line := range strings.Lines(string(sockets)) {
		if i := strings.Index(line, prefix); i >= 0 {
			names = append(names, strings.TrimSpace(line[i:]))
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil // each open connection repeats its listener's name
}

// healthSocketsOf returns those of names that belong to nodes whose -listen is addr.
func healthSocketsOf(names []string, addr string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !strings.HasSuffix(name, healthSocket(0, addr)[1:])
	})
}

// askSocket asks the node behind one health socket, and returns nil if that node is alive.
func askSocket(ctx context.Context, name string, within time.Duration) error {
	conn, err := (&net.Dialer{Timeout: 3 * within}).DialContext(ctx, "unix", name)
	if err != nil {
		return err
	}
	defer conn.Close()
	return readHealth(conn, within)
}

// readHealth returns nil if a node answers that it is alive. It waits longer than the node's own time
// limit (within), so that the node's process can still report a hung event loop.
func readHealth(conn net.Conn, within time.Duration) error {
	if err := conn.SetDeadline(time.Now().Add(3 * within)); err != nil {
		return err
	}
	answer, err := io.ReadAll(conn)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return errors.New("the node does not answer")
	case err == nil && string(answer) != aliveAnswer:
		return errors.New(string(answer))
	}
	return err
}
