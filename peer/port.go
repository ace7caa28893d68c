package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"syscall"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
)

// openPort listens at cfg.Addr. A node that gives up its cluster leaves the port open for the node
// that Run starts next, so no client finds the address closed, and no other program takes it.
func openPort(ctx context.Context, cfg *Config) (*proto.HandoffListener, error) {
	l, err := netenv.Listen(ctx, cfg.Addr)
	if err != nil {
		return nil, err
	}
	return proto.NewHandoffListener(l), nil
}

// portLease is one node's use of the listening port, which can outlive the node. Close closes the port
// unless keepOpen was called.
type portLease struct {
	net.Listener
	handoff *proto.HandoffListener // the embedded Listener, with its concrete type
	ctx     context.Context
	end     context.CancelFunc
	kept    atomic.Bool
}

func leasePort(ctx context.Context, port *proto.HandoffListener) *portLease {
	l := &portLease{Listener: port, handoff: port}
	l.ctx, l.end = context.WithCancel(context.WithoutCancel(ctx))
	return l
}

// keepOpen leaves the port open for the next node.
func (l *portLease) keepOpen() { l.kept.Store(true) }

// Accept implements net.Listener.
func (l *portLease) Accept() (net.Conn, error) {
	conn, err := l.handoff.Next(l.ctx)
	if l.ctx.Err() == nil {
		return conn, err
	}
	if conn != nil {
		conn.Close()
	}
	return nil, net.ErrClosed
}

// Close implements net.Listener.
func (l *portLease) Close() error {
	l.end()
	if l.kept.Load() {
		return nil
	}
	return l.Listener.Close()
}

// checkCertificate returns an error if the node's certificate is not valid for addr, at which other
// nodes dial it. It accepts an address that is not known yet.
func (cfg *Config) checkCertificate(addr string) error {
	host, _, err := net.SplitHostPort(addr)
	if cfg.Keys == nil || err != nil || hostport.IsWildcard(host) {
		return nil
	}
	return cfg.Keys.At(host)
}

// listenTLS wraps l with TLS. Handshakes in progress count against the limit on connections.
// Until started holds the limits of a node, which needs a tree, they may use the whole limit.
func listenTLS(
	l net.Listener, cfg *Config, started *atomic.Pointer[api.Limits], log *handshake.LimitedLog,
) net.Listener {
	most := cfg.fittedLimits()
	limit := func() int {
		if s := started.Load(); s != nil {
			return s.Room()
		}
		return most.Clients + most.Strangers
	}

	return cfg.Keys.Listen(l, cfg.ClientKeys, limit, func(from net.Addr, reason error) {
		if errors.Is(reason, io.EOF) || errors.Is(reason, syscall.ECONNRESET) || errors.Is(reason, syscall.EPIPE) {
			// Nodes and clients dial several addresses at once, and leave all but one.
			cfg.Log.Debug("a client left during the TLS handshake", "from", from, "err", reason)
			return
		}
		log.Warn("refused a connection", "from", from, "err", reason,
			"client", from, "audit", "tls-failed", "port", load.TCP)
	})
}

// These are the numbers of file descriptors that clients must leave free, however few the process may
// open. A client that cannot connect uses another node. A member that cannot connect is lost to the
// cluster.
const (
	ownFiles  = 20 // standard streams, pollers, listeners, and files that are read again, such as certificates
	peerFiles = 12 // snapshots, and links to nodes, which may overlap with the links that they replace
	// hostFiles is for local clients, which may exceed the limit on clients, and for one connection that
	// is about to be closed.
	hostFiles = 17
)

// connLimits limits clients and unknown connections for a process that may open this number of
// files. Clients get at most three quarters of them, and unknown connections a sixteenth. The rest
// is for other nodes, the web page, and snapshots.
func connLimits(files, clients int) (most, strangers int) {
	left := files - ownFiles - peerFiles - hostFiles - api.PageFiles(files) - api.SpareFiles(files)
	return min(clients, max(1, min(files/4*3, left))), min(api.DefaultStrangers, max(1, files/16))
}

// fittedLimits returns the node's limits, with no more connections than the open files allow.
func (cfg *Config) fittedLimits() api.LimitsConfig {
	most := cfg.Limits.WithDefaults()
	most.Clients, most.Strangers = connLimits(api.OpenFiles(), most.Clients)
	return most
}

// warnFewFiles logs a warning if fewer clients are possible than were configured.
func (cfg *Config) warnFewFiles() {
	if clients := cfg.fittedLimits().Clients; clients < cfg.Limits.Clients {
		cfg.Log.Warn("the limit on open files allows fewer clients than configured: raise it (ulimit -n, LimitNOFILE=)",
			"clients", clients, "not", fmt.Sprint(cfg.Limits.Clients), "files", api.OpenFiles())
	}
}
