package main

import (
	"context"
	"errors"
	"net/url"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/sys/lookup"
)

// userConn is the gateway's connection to the cluster on behalf of one user.
type userConn struct {
	services *services

	// verify returns client.ErrPermission if the cluster no longer accepts the user's secret.
	verify func(context.Context) error
	close  func()
}

// connectUser connects a user to the cluster. The error is ErrGRPCAuthFailed if the cluster refuses
// its name and secret.
func (s *server) connectUser(ctx context.Context, credential string) (*userConn, error) {
	c, err := s.dialAnyNode(lookup.With(ctx, s.names))
	if err != nil {
		return nil, err
	}

	verify := func(ctx context.Context) error { return c.Access(ctx, credential) }
	if err := verify(ctx); err != nil {
		c.Close()
		if errors.Is(err, client.ErrPermission) {
			err = rpctypes.ErrGRPCAuthFailed
		}
		return nil, err
	}
	name, _, isUser := strings.Cut(credential, ":")
	if !isUser { // without a colon, the credential is a cluster-wide secret
		name = ""
	}
	of := s.newServices(keyspace.User{Client: c, Name: name, LogIn: verify})
	// Check that the user exists before its name is logged. A cluster-wide secret can contain a colon,
	// too, and name would then be a part of that secret.
	of.user = s.knownUser(ctx, name)
	return &userConn{of, verify, func() { of.close(); c.Close() }}, nil
}

// dialAnyNode opens a further connection to the cluster. It prefers the configured address, which is
// usually a node on this machine. But that node may be down, and a node's own gateway outlasts it at
// each shutdown. A new client knows no other nodes, so it gets them from the gateway's own connection.
func (s *server) dialAnyNode(ctx context.Context) (*client.Client, error) {
	cfg := s.opt.clientConfig(s.log)
	once := cfg
	once.Patient = false
	c, err := once.Dial(ctx, s.opt.cluster)
	if err == nil || errors.Is(err, client.ErrPermission) {
		return c, err
	}
	return cfg.Dial(ctx, withAddrs(cfg, s.opt.cluster, nodeAddrs(ctx, s.keys.Client)))
}

// withAddrs adds the valid ones of addrs to the address of a cluster, which is a list or a URI. A URI
// without nodes stays as it is, because its name service lists all nodes.
func withAddrs(cfg client.Config, cluster string, addrs []string) string {
	given, err := cfg.ParseURI(cluster)
	if err != nil || len(given.Addrs) == 0 {
		return cluster
	}
	for _, addr := range addrs {
		longer := cluster + "," + addr
		if strings.HasPrefix(cluster, "doozer:?") {
			longer = cluster + "&ca=" + url.QueryEscape(addr)
		}
		if _, err := cfg.ParseURI(longer); err == nil {
			cluster = longer
		}
	}
	return cluster
}
