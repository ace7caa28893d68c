package migrate

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/cmd/internal/cli"
)

// Source is an etcd, or a snapshot of one.
type Source interface {
	// identity returns a name for the source, by which a restarted import recognizes it.
	identity() string

	// revision returns the latest revision.
	revision(ctx context.Context) (int64, error)

	// keys returns all keys as of a revision, in their order.
	keys(ctx context.Context, rev int64) iter.Seq2[*mvccpb.KeyValue, error]

	// leases maps the ID of each lease to its granted TTL in seconds. The TTL is 0 if the lease has ended
	// and its keys are still to be deleted.
	leases(ctx context.Context) (map[int64]int64, error)

	// accounts returns the users and roles.
	accounts(ctx context.Context) (accounts, error)

	Close() error
}

// EtcdFlags are the flags for connecting to an etcd. They have the same names as etcdctl's flags.
type EtcdFlags struct {
	Endpoints string
	TLS       transport.TLSInfo
	User      string
	Timeout   time.Duration // the timeout of small requests; 0 means etcdTimeout
}

// Check rejects a password in -endpoints or -user: etcd's client would ignore it, and error messages
// would reveal it. Check also removes spaces and empty entries from the endpoints.
func (f *EtcdFlags) Check() error {
	if strings.Contains(f.Endpoints, "@") || strings.Contains(f.User, ":") {
		return cli.UsageError("give the name of etcd's user in -user, and the password in " + PasswordVariable)
	}

	f.Endpoints = strings.Join(strings.Fields(strings.ReplaceAll(f.Endpoints, ",", " ")), ",")
	return nil
}

const (
	pageKeys    = 1000            // how many keys to read from etcd in one request
	etcdTimeout = 5 * time.Second // the default timeout of small requests to etcd
)

// RunningEtcd is a Source that reads from a live etcd cluster.
type RunningEtcd struct {
	*clientv3.Client
	EtcdFlags
	id uint64

	// reason holds the connection error of the latest request, as a string. When it cannot connect,
	// etcd's client itself only reports a timeout.
	reason atomic.Value
}

// noteReason is a gRPC interceptor that saves the connection error of each request in e.reason.
func (e *RunningEtcd) noteReason(ctx context.Context, method string, q, answer any,
	cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	err := invoke(ctx, method, q, answer, cc, opts...)
	// gRPC puts this text before the connection error.
	_, reason, _ := strings.Cut(status.Convert(err).Message(), "latest balancer error: ")
	e.reason.Store(reason)
	return err
}

// explain adds etcd's address to err and, after a timeout, the underlying connection error.
func (e *RunningEtcd) explain(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		reason, _ := e.reason.Load().(string)
		if strings.Contains(reason, "server preface") { // the port does not speak HTTP/2
			reason += " (is it an etcd? Does it use TLS, so that the URL begins with https://?)"
		}
		err = fmt.Errorf("%s: %w", cmp.Or(reason, "no answer"), err)
	}
	return fmt.Errorf("etcd at %s: %w", e.EtcdFlags.Endpoints, err)
}

// DialEtcd connects to an etcd, and returns an error if it does not answer.
func DialEtcd(ctx context.Context, f EtcdFlags, password string) (*RunningEtcd, error) {
	secure, err := f.tlsConfig()
	if err != nil {
		return nil, err
	}

	f.Timeout = cmp.Or(f.Timeout, etcdTimeout)
	e := &RunningEtcd{EtcdFlags: f}
	e.Client, err = clientv3.New(clientv3.Config{
		Endpoints: strings.Split(f.Endpoints, ","), TLS: secure, Username: f.User, Password: password,
		DialTimeout: f.Timeout, DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: f.Timeout,
		DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(e.noteReason)}, Logger: zap.NewNop(),
	})
	if err != nil {
		return nil, e.explain(err)
	}

	a, err := e.latest(ctx)
	if err != nil {
		return nil, errors.Join(err, e.Close())
	}
	e.id = a.Header.ClusterId
	return e, nil
}

// tlsConfig returns nil for connections without TLS.
func (f EtcdFlags) tlsConfig() (*tls.Config, error) {
	if f.TLS.Empty() && f.TLS.TrustedCAFile == "" && !strings.Contains(f.Endpoints, "https://") {
		return nil, nil
	}
	cfg, err := f.TLS.ClientConfig()
	if err != nil {
		return nil, cli.Usagef("-cacert, -cert and -key: %v", err)
	}
	return cfg, nil
}

func (e *RunningEtcd) identity() string { return fmt.Sprintf("etcd %x", e.id) }

// latest returns an answer without keys, whose header has the latest revision.
func (e *RunningEtcd) latest(ctx context.Context) (*clientv3.GetResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	a, err := e.Get(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithLimit(1), clientv3.WithKeysOnly())
	if err != nil {
		return nil, e.explain(err)
	}
	return a, nil
}

func (e *RunningEtcd) revision(ctx context.Context) (int64, error) {
	a, err := e.latest(ctx)
	if err != nil {
		return 0, err
	}
	if a.Header.ClusterId != e.id {
		return 0, fmt.Errorf("etcd at %s has changed its cluster ID: %w", e.EtcdFlags.Endpoints, ErrOther)
	}
	return a.Header.Revision, nil
}

func (e *RunningEtcd) keys(ctx context.Context, rev int64) iter.Seq2[*mvccpb.KeyValue, error] {
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		for from, more := "\x00", true; more; {
			a, err := e.Get(ctx, from, clientv3.WithFromKey(), clientv3.WithRev(rev), clientv3.WithLimit(pageKeys))
			if err != nil {
				yield(nil, fmt.Errorf("read etcd: %w", err))
				return
			}
			for _, kv := range a.Kvs {
				if !yield(kv, nil) {
					return
				}
				from = string(kv.Key) + "\x00"
			}
			more = a.More
		}
	}
}

func (e *RunningEtcd) leases(ctx context.Context) (map[int64]int64, error) {
	list, err := e.Leases(ctx)
	if err != nil {
		return nil, fmt.Errorf("read etcd's leases: %w", err)
	}
	all := make(map[int64]int64)
	for _, l := range list.Leases {
		a, err := e.TimeToLive(ctx, l.ID)
		if err != nil {
			return nil, fmt.Errorf("read etcd's lease %x: %w", int64(l.ID), err)
		}
		all[int64(l.ID)] = a.GrantedTTL // 0 if the lease has ended
	}
	return all, nil
}

// etcdRevision is what one transaction of etcd has changed.
type etcdRevision struct {
	rev     int64
	changes []keyChange
}

// revisionsOf groups watch events by revision, that is, by etcd transaction. etcd never splits a
// transaction between two watch responses.
func revisionsOf(events []*clientv3.Event) (revs []etcdRevision) {
	for _, ev := range events {
		if len(revs) == 0 || revs[len(revs)-1].rev != ev.Kv.ModRevision {
			revs = append(revs, etcdRevision{rev: ev.Kv.ModRevision})
		}

		last, c := &revs[len(revs)-1], keyChange{want: ev.Kv}
		if ev.Type == clientv3.EventTypeDelete {
			c = keyChange{have: ev.Kv}
		}
		last.changes = append(last.changes, c)
	}
	return revs
}

// PasswordVariable is the environment variable with the etcd user's password. etcdctl uses the same
// variable.
const PasswordVariable = "ETCDCTL_PASSWORD"
