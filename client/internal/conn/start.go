package conn

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/proto/secure"
)

// Config is the checked configuration of a client's connection, with its defaults filled in.
type Config struct {
	Addrs            []string     // the addresses in the client's URI
	AddrsAreFromFile bool         // Addrs are those of ClientFile, so they change with that file
	NameService      *NameService // nil if the client uses none
	Program          string       // the sender of each watch and wait, as in "shop[311]@web7"

	// These fields are documented in client.Config.
	Secret, OldSecret             string
	TLS                           secure.Files
	ClientFile                    *clientfile.Source
	SecretFile                    *secretenv.Source
	Keepalive, MaxBackoff, GiveUp time.Duration
	Pinned, Patient, OneCluster   bool
	Unlisted                      bool
	Journal                       string
	Admit                         func(ctx context.Context, read func(path string) (value []byte, rev int64, err error)) error
	DialContext                   func(ctx context.Context, network, addr string) (net.Conn, error)

	Log           *slog.Logger                  // receives routine events
	Warn          func(msg string, args ...any) // receives events that need a person
	SecretRefused func(error)                   // called for each node that refuses the secret in a handshake
}

// Dial returns a Manager that is connected to a node. ctx limits only the wait for that.
func Dial(ctx context.Context, cfg Config) (*Manager, error) {
	cm, err := prepareManager(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if err = cm.beginLookUp(ctx); err == nil {
		deadline, _ := ctx.Deadline()
		err = newLinkLoop(cm, max(time.Until(deadline), 0)).start(ctx)
	}
	if err != nil {
		cm.stop()
		cm.running.Wait()
		return nil, err
	}
	cm.findNodesInBackground()
	return cm, nil
}

// Open returns a Manager that connects in the background. cfg.Patient must be set. It uses only the
// values of ctx.
func Open(ctx context.Context, cfg Config) (*Manager, error) {
	cm, err := prepareManager(ctx, cfg)
	if err != nil {
		return nil, err
	}
	standIn := newStandIn()
	cm.current.Store(standIn)
	cm.home.Store(standIn.Cluster)

	cm.findByNameInBackground()
	cm.running.Go(func() { _ = newLinkLoop(cm, 0).start(cm.ctx) }) // it fails only when the client is closed
	if cfg.GiveUp > 0 {
		cm.running.Go(cm.giveUpStart)
	}
	cm.findNodesInBackground()
	return cm, nil
}

// prepareManager returns a Manager that has not started. It uses only the values of ctx.
func prepareManager(ctx context.Context, cfg Config) (*Manager, error) {
	file := cfg.followFile()
	caller := file.newCaller(cfg.TLS)
	if err := caller.Usable(); err != nil {
		return nil, err
	}

	cm := newManager(cfg)
	cm.dialer.caller, cm.dialer.file, cm.dialer.names = caller, file, lookup.Of(ctx)
	cm.dialer.secrets.clientFile = file
	if cm.dialer.names == nil && cfg.DialContext == nil {
		cm.dialer.names = lookup.New(cm.ctx)
	}
	file.updateAddrs(cm.nodes) // the configuration may be older than the file
	if ns := cfg.NameService; ns != nil {
		cm.dialer.setCluster(ns.Cluster)
	}
	return cm, nil
}

// errNotConnected ends the stand-in. It matches ErrLost, so calls wait for the next connection.
var errNotConnected = lostError(errors.New("the client has not connected yet"))

// newStandIn returns the current connection of an opened client that has not reached a node yet. It has
// ended, and its cluster has no id, so the first real connection joins that cluster.
func newStandIn() *Conn {
	nc, _ := net.Pipe()
	cn := newConn(nc, "", nil)
	cn.close(errNotConnected)
	return cn
}

// isStandIn reports whether c is a result of newStandIn. c may be nil.
func (c *Conn) isStandIn() bool { return c != nil && c.addr == "" }

// HasConnected reports whether the client has ever had a connection.
func (cm *Manager) HasConnected() bool {
	cn := cm.current.Load()
	return cn != nil && !cn.isStandIn()
}

// giveUpStart makes calls fail if the first connection takes longer than Config.GiveUp.
func (cm *Manager) giveUpStart() {
	select {
	case <-time.After(cm.cfg.GiveUp):
		cm.post(cm.ctx, func(*linkLoop) {
			if !cm.HasConnected() {
				cm.giveUp()
			}
		})
	case <-cm.ctx.Done():
	}
}

// noteFailedStartLocked reports the first failure of an opened client to connect. mu is held.
func (cm *Manager) noteFailedStartLocked() {
	select {
	case <-cm.startFailed:
	default:
		close(cm.startFailed)
		why := cm.lastFailure
		cm.running.Go(func() { cm.cfg.Warn(clientlog.NotConnected, "err", why) })
	}
}

// WhenStartFails returns a channel that is closed if the first attempt of an opened client to connect fails.
func (cm *Manager) WhenStartFails() <-chan struct{} { return cm.startFailed }
