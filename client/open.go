package client

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/ha/doozer/internal/clientlog"
)

// Open returns a client without waiting for a node, so a program can start while its cluster is down.
// uri is as for [Dial]. An error means that the address or the configuration is invalid.
//
// The client connects in the background, and warns once if its first attempt fails. Until it has a
// connection, it behaves as in any later outage: calls wait until their context ends. If the nodes refuse
// its secret, calls fail with [ErrPermission], and the client keeps trying to log in.
//
// [Client.WithCopy] and [Client.RegisterInBackground] let a service work without waiting.
func Open(uri string) (*Client, error) { return Config{}.Open(uri) }

// OpenEnv is [Open] for the cluster that the environment names: see [DialEnv].
func OpenEnv() (*Client, error) { return Config{}.OpenEnv() }

// OpenFile is [Open] with a client file: see [DialFile].
func OpenFile(path string) (*Client, error) {
	cfg, uri, err := Config{}.WithFile(path)
	if err != nil {
		return nil, err
	}
	return cfg.Open(uri)
}

// OpenEnv is like the function [OpenEnv], with a configuration.
func (cfg Config) OpenEnv() (*Client, error) {
	cfg, uri, err := cfg.FromEnv()
	if err != nil {
		return nil, err
	}
	return cfg.Open(uri)
}

// Open is like the function [Open], with a configuration.
func (cfg Config) Open(uri string) (*Client, error) { return cfg.open(context.Background(), uri) }

// open is Open. It uses only the values of ctx.
func (cfg Config) open(ctx context.Context, uri string) (*Client, error) {
	cfg.Patient = true
	cm, err := cfg.prepareConns(ctx, uri)
	if err != nil {
		return nil, err
	}
	standIn := newStandIn()
	cm.current.Store(standIn)
	cm.home.Store(standIn.cluster)

	cm.findByNameInBackground()
	cm.running.Go(func() { _ = newLinkLoop(cm, 0).start(cm.ctx) }) // it fails only when the client is closed
	if cfg.GiveUp > 0 {
		cm.running.Go(cm.giveUpStart)
	}
	return newClient(cm), nil
}

// errNotConnected ends the stand-in. It matches ErrLost, so calls wait for the next connection.
var errNotConnected = lostError(errors.New("the client has not connected yet"))

// newStandIn returns the current connection of an opened client that has not reached a node yet. It has
// ended, and its cluster has no id, so the first real connection joins that cluster.
func newStandIn() *conn {
	nc, _ := net.Pipe()
	cn := newConn(nc, "", nil)
	cn.close(errNotConnected)
	return cn
}

// isStandIn reports whether c is a result of newStandIn. c may be nil.
func (c *conn) isStandIn() bool { return c != nil && c.addr == "" }

// hasConnected reports whether the client has ever had a connection.
func (cm *connManager) hasConnected() bool {
	cn := cm.current.Load()
	return cn != nil && !cn.isStandIn()
}

// giveUpStart makes calls fail if the first connection takes longer than Config.GiveUp.
func (cm *connManager) giveUpStart() {
	select {
	case <-time.After(cm.cfg.GiveUp):
		cm.post(cm.ctx, func(*linkLoop) {
			if !cm.hasConnected() {
				cm.giveUp()
			}
		})
	case <-cm.ctx.Done():
	}
}

// noteFailedStartLocked reports the first failure of an opened client to connect. mu is held.
func (cm *connManager) noteFailedStartLocked() {
	select {
	case <-cm.startFailed:
	default:
		close(cm.startFailed)
		why := cm.lastFailure
		cm.running.Go(func() { cm.cfg.mistakes.warn(clientlog.NotConnected, "err", why) })
	}
}
