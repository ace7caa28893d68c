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
	Memory        *FeedMemory   // for the watches of all users
	Times         *Timeline     // the caller keeps it up to date
	MaxOps        int           // of a transaction; 0: the default
	ProgressEvery time.Duration // 0: the default
}

// Shared is what the services of all users have in common.
type Shared struct {
	cfg     Config
	gateway *Store // with the rights of this program
	index   leaseIndex
}

// NewShared returns the common state for an open store, which has the rights of this program.
func NewShared(gateway *Store, cfg Config) *Shared {
	return &Shared{cfg: cfg, gateway: gateway, index: leaseIndex{Store: gateway}}
}

// User is the connection to the cluster for all clients with the same rights.
type User struct {
	Client   *client.Client
	Name     string // "": the clients have not logged in as a user
	HasRules bool   // some keys may be hidden

	// LogIn presents the user's secret to the cluster again; nil for clients without a login.
	LogIn func(context.Context) error
}

// Services are etcd's services for keys, with the rights of one user.
type Services struct {
	Store   *Store
	KV      pb.KVServer
	Leases  *LeaseServer
	Watches *WatchServer
}

// NewServices returns the services for a user.
func (s *Shared) NewServices(u User) Services {
	all := s.gateway
	keys := &Store{Client: u.Client, Dir: all.Dir, cluster: all.cluster, imports: all.imports, hasRules: u.HasRules}
	kv := &kvServer{Store: keys, maxOps: cmp.Or(s.cfg.MaxOps, MaxOps)}
	leases := &LeaseServer{Store: keys, index: &s.index, times: s.cfg.Times}
	if u.Name != "" {
		kv.guard = &leaseGuard{name: u.Name, user: leases, all: &LeaseServer{Store: all, index: &s.index}}
		leases.guard = kv.guard
	}

	watches := &WatchServer{
		Store:         keys,
		gateway:       all,
		feed:          newFeed(keys, s.cfg.Memory),
		progressEvery: cmp.Or(s.cfg.ProgressEvery, DefaultProgressEvery),
		logIn:         u.LogIn,
	}
	watches.feed.prepare = all.markDeletions
	return Services{Store: keys, KV: kv, Leases: leases, Watches: watches}
}
