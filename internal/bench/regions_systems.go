package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
)

// spreadSystem is a system with its default settings, and a member at each site.
type spreadSystem interface {
	fmt.Stringer
	// prepareNode returns the command line of the node at a site, whose data is in dir.
	prepareNode(t *topology, site int, dir string) ([]string, error)
	// dialSite connects a client at a site to the node there.
	dialSite(ctx context.Context, w *wan, site int) (siteClient, error)
	// checkRoles returns an error while a node does not have its role yet.
	checkRoles(ctx context.Context, clients []siteClient) error
}

// siteClient is a client next to a node.
type siteClient interface {
	libraryClient
	// newLocker opens a session, and returns a function that takes a lock in it.
	newLocker(ctx context.Context) (locker, error)
}

// locker waits for the lock that all sites share.
type locker func(ctx context.Context) (unlock func(context.Context) error, err error)

const sharedLock = "/locks/shared"

// The ports. Each site has its own.
const (
	doozerPort   = 8046
	webPort      = 8080
	etcdPort     = 2379
	etcdPeerPort = 2380
)

func addrAt(site, port int) string { return net.JoinHostPort(hostOf(site), strconv.Itoa(port)) }

// allAddrs returns the addresses of a port at all sites, each after a prefix, with commas.
func (t *topology) allAddrs(prefix string, port int) string {
	var all []string
	for site := range t.sites() {
		all = append(all, prefix+addrAt(site, port))
	}
	return strings.Join(all, ",")
}

// spreadDoozer is Doozer with journals.
type spreadDoozer struct{ build }

func (d spreadDoozer) String() string { return d.name }

func (d spreadDoozer) prepareNode(t *topology, site int, dir string) ([]string, error) {
	return []string{d.doozerd, "-recover", dir, "-l", addrAt(site, doozerPort), "-w", addrAt(site, webPort),
		"-a", t.allAddrs("", doozerPort), "-members", strconv.Itoa(t.sites())}, nil
}

// configAt returns the default settings for a client at a site.
func configAt(w *wan, site int) client.Config {
	return client.Config{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return w.dial(ctx, site, addr)
	}}
}

func (spreadDoozer) dialSite(ctx context.Context, w *wan, site int) (siteClient, error) {
	config := configAt(w, site)
	config.Pinned = true
	c, err := config.Dial(ctx, addrAt(site, doozerPort))
	return doozerClient{c}, err
}

func (spreadDoozer) checkRoles(ctx context.Context, clients []siteClient) error {
	for site, c := range clients {
		s, err := c.(doozerClient).Status(ctx)
		if err != nil {
			return err
		}
		suspects := slices.ContainsFunc(s.Members, func(m client.MemberStatus) bool { return m.Suspect })
		if !s.Member || !s.Writable || len(s.Members) != len(clients) || suspects {
			return fmt.Errorf("the node at site %d does not work with all members", site)
		}
	}
	return nil
}

func (c doozerClient) newLocker(ctx context.Context) (locker, error) {
	s, err := c.NewSession(ctx)
	return func(ctx context.Context) (func(context.Context) error, error) {
		l, err := s.Lock(ctx, sharedLock)
		if err != nil {
			return nil, err
		}
		return l.Unlock, nil
	}, err
}

// spreadEtcd is etcd with its leader at the first site, which is the best one.
type spreadEtcd struct{}

func (spreadEtcd) String() string { return "etcd" }

func (spreadEtcd) prepareNode(t *topology, site int, dir string) ([]string, error) {
	var all []string
	for i := range t.sites() {
		all = append(all, fmt.Sprintf("m%d=http://%s", i, addrAt(i, etcdPeerPort)))
	}
	config := fmt.Appendf(nil, etcdConfig, fmt.Sprint("m", site), dir,
		addrAt(site, etcdPort), addrAt(site, etcdPeerPort), strings.Join(all, ","))
	self, err := os.Executable()
	return []string{self, etcdCommand, dir + ".yaml"}, errors.Join(err, os.WriteFile(dir+".yaml", config, 0o600))
}

func (spreadEtcd) dialSite(_ context.Context, w *wan, site int) (siteClient, error) {
	return dialEtcdFrom(w, site, []string{addrAt(site, etcdPort)})
}

// dialEtcdFrom returns a client at a site, which connects in the background.
func dialEtcdFrom(w *wan, site int, addrs []string, options ...grpc.DialOption) (etcdClient, error) {
	c, err := clientv3.New(clientv3.Config{
		Endpoints: addrs, Logger: zap.NewNop(),
		DialOptions: append([]grpc.DialOption{
			grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				return w.dial(ctx, site, addr)
			}),
			grpc.WithConnectParams(grpc.ConnectParams{
				Backoff:           backoff.Config{BaseDelay: tryAgainAfter, MaxDelay: tryAgainAfter, Multiplier: 1},
				MinConnectTimeout: tryTime,
			}),
		}, options...),
	})
	return etcdClient{c}, err
}

// checkRoles also asks a leader at another site to hand over.
func (spreadEtcd) checkRoles(ctx context.Context, clients []siteClient) error {
	var first uint64
	for site, c := range clients {
		c := c.(etcdClient)
		// Client.Status would make a new connection.
		s, err := etcdserverpb.NewMaintenanceClient(c.ActiveConnection()).Status(ctx, new(etcdserverpb.StatusRequest))
		leads := err == nil && s.Leader == s.Header.MemberId
		switch {
		case err != nil, leads && site == 0:
			return err
		case site == 0:
			first = s.Header.MemberId
		case leads:
			_, err := c.MoveLeader(ctx, first)
			return errors.Join(fmt.Errorf("the leader is at site %d", site), err)
		}
	}
	return errors.New("etcd has no leader")
}

// newSession opens a session with Doozer's default lease.
func (c etcdClient) newSession(ctx context.Context) (*concurrency.Session, error) {
	return concurrency.NewSession(c.Client,
		concurrency.WithContext(ctx), concurrency.WithTTL(int(proto.DefaultLease/time.Second)))
}

func (c etcdClient) newLocker(ctx context.Context) (locker, error) {
	s, err := c.newSession(ctx)
	return func(ctx context.Context) (func(context.Context) error, error) {
		m := concurrency.NewMutex(s, sharedLock)
		return m.Unlock, m.Lock(ctx)
	}, err
}
