package client

import (
	"context"

	"github.com/ha/doozer/client/internal/conn"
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
	return cfg.start(ctx, uri, conn.Open)
}
