package keyspace

import (
	"cmp"
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ha/doozer/client"
)

// Config has the settings of the services.
type Config struct {
	Memory        *FeedMemory   // the memory budget for the watches of all users
	Times         *Timeline     // estimates the age of revisions; the caller must call Note regularly
	MaxOps        int           // the limit on operations in a transaction; 0 for etcd's default
	ProgressEvery time.Duration // the interval of watch progress notifications; 0 for the default
}

// Shared is what the services of all users have in common.
type Shared struct {
	cfg     Config
	gateway *Store // acts with the gateway's own permissions
}

// NewShared returns the state that all users share. gateway must be an opened Store with the gateway's
// own permissions.
func NewShared(gateway *Store, cfg Config) *Shared {
	return &Shared{cfg: cfg, gateway: gateway}
}

// User is the connection to the cluster for all clients with the same permissions.
type User struct {
	Client   *client.Client
	Name     string // the user's name, or "" for clients that have not logged in as a user
	HasRules bool   // the user is restricted, so some keys may be hidden

	// LogIn presents the user's secret to the cluster again; nil for clients without a login.
	LogIn func(context.Context) error
}

// Services are etcd's KV, Lease and Watch services, with the permissions of one user.
type Services struct {
	Store   *Store
	KV      pb.KVServer
	Leases  *LeaseServer
	Watches *WatchServer
}

// NewServices returns the services for a user.
func (s *Shared) NewServices(u User) Services {
	all := s.gateway
	keys := &Store{
		Client: u.Client, Dir: all.Dir, cluster: all.cluster, times: s.cfg.Times, imports: all.imports, hasRules: u.HasRules,
	}
	kv := &kvServer{Store: keys, maxOps: cmp.Or(s.cfg.MaxOps, MaxOps)}
	leases := &LeaseServer{Store: keys, times: s.cfg.Times}
	if u.Name != "" {
		kv.guard = &leaseGuard{name: u.Name, user: leases, all: &LeaseServer{Store: all}}
		leases.guard = kv.guard
	}

	watches := &WatchServer{
		Store:         keys,
		gateway:       all,
		feed:          newFeed(keys, s.cfg.Memory),
		progressEvery: cmp.Or(s.cfg.ProgressEvery, DefaultProgressEvery),
		logIn:         u.LogIn,
	}
	watches.feed.prepare = all.MarkDeletions
	return Services{Store: keys, KV: kv, Leases: leases, Watches: watches}
}
