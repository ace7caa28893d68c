package keyspace

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/errgroup"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
)

// MinTTL and MaxTTL bound the TTL of a lease, in seconds. As in etcd, a shorter TTL is raised to MinTTL,
// and a longer TTL is refused.
const (
	MinTTL = 2                                           // etcd's minimum with default settings
	MaxTTL = int64(ctl.MaxSessionLifetime / time.Second) // the longest TTL of a Doozer session
)

// Session returns the name of the Doozer session that represents the lease id.
func (d Dir) Session(id int64) string {
	return fmt.Sprintf("%s%016x", d.SessionPrefix(), uint64(id))
}

// SessionPrefix returns the prefix of the session names of this directory's leases. It differs for each
// directory, since session names are cluster-wide.
func (d Dir) SessionPrefix() string { return strings.ReplaceAll(string(d[1:]), "/", ":") + ":" }

// SessionFile returns the path of the session that stands for a lease.
func (d Dir) SessionFile(id int64) string { return ctl.Sessions + "/" + d.Session(id) }

// ttlFile returns the path of the file that has the granted TTL of a lease.
func (d Dir) ttlFile(id int64) string { return ctl.SessionLease(d.Session(id)) }

// leaseOf returns the ID of the lease that a session represents. ok is false for any other session.
func (d Dir) leaseOf(session string) (id int64, ok bool) {
	text, ok := strings.CutPrefix(session, d.SessionPrefix())
	n, err := strconv.ParseUint(text, 16, 64)
	return int64(n), ok && err == nil
}

// LinkOf returns the path of the file that ties a file to its session.
func LinkOf(path string) string { return ctl.Links + path }

// LeaseServer implements etcd's Lease service.
type LeaseServer struct {
	pb.UnimplementedLeaseServer
	*Store
	times *Timeline // estimates the age of a renewal, for LeaseTimeToLive
	guard *leaseGuard
}

// LeaseGrant implements pb.LeaseServer.
func (s *LeaseServer) LeaseGrant(ctx context.Context, q *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	if q.TTL > MaxTTL {
		return nil, rpctypes.ErrGRPCLeaseTTLTooLarge
	}

	id, ttl := q.ID, max(q.TTL, MinTTL)
	for id == 0 {
		id = rand.Int64()
	}

	// As in etcd, a grant does not advance the revision in the header, since it changes no key.
	header, err := s.LatestHeader(ctx)
	if err != nil {
		return nil, err
	}

	session, lifetime := s.Dir.Session(id), time.Duration(ttl)*time.Second
	rev, err := s.commit(ctx, new(client.Txn).
		Check(ctl.Ended+"/"+session, client.Missing).
		Set(s.Dir.SessionFile(id), client.Missing, sessionText(lifetime)).
		Set(s.Dir.ttlFile(id), client.Clobber, ctl.FormatLifetime(lifetime)))
	if errors.Is(err, client.ErrRevMismatch) {
		return nil, rpctypes.ErrGRPCLeaseExist
	}
	if err != nil {
		return nil, err
	}
	s.guard.noteGrant(id, rev)
	return &pb.LeaseGrantResponse{Header: header, ID: id, TTL: ttl}, nil
}

// sessionText returns the content of the file of a session that is created or renewed now.
func sessionText(lifetime time.Duration) []byte {
	return (&ctl.Session{Deadline: time.Now().Add(lifetime), Label: leaseLabel}).Text()
}

const leaseLabel = "lease of etcd's API"

// EachLease calls found with the lease ID and the value of each file whose path begins with prefix, and
// whose name is a lease's session.
func (v *View) EachLease(prefix string, found func(id int64, text string)) error {
	for f, err := range v.Client.Walk(v.ctx, prefix+"*", v.Opts...) {
		if err != nil {
			return err
		}
		if err := reads.Of(v.ctx).Keep(1, 0); err != nil {
			return err
		}
		if id, ok := v.Dir.leaseOf(path.Base(f.Path)); ok {
			found(id, string(f.Value))
		}
	}
	return nil
}

// checkLease returns ErrGRPCLeaseNotFound unless a lease exists.
func (v *View) checkLease(id int64) error {
	session, err := v.file(v.Dir.SessionFile(id))
	if err == nil && session.Rev == client.Missing {
		return rpctypes.ErrGRPCLeaseNotFound
	}
	return err
}

// granted returns how long a lease lives without a renewal, or 0 if it does not exist.
func (v *View) granted(id int64) (time.Duration, error) {
	f, err := v.file(v.Dir.ttlFile(id))
	lifetime, _ := ctl.ParseLifetime(string(f.Value))
	return lifetime, err
}

// renewable returns the TTL that a renewal gives a lease: its granted TTL, or a longer TTL during a
// planned outage of the cluster. etcd's clients rely on the TTL in each keepalive response.
func (v *View) renewable(id int64) (time.Duration, error) {
	own, err := v.granted(id)
	if err != nil || own == 0 || own >= ctl.OutageLease {
		return own, err
	}
	lease, err := v.file(ctl.Lease)
	if err != nil || proto.Lease(lease.Value) < ctl.OutageLease {
		return own, err
	}
	planned, err := v.file(ctl.Planned)
	return ctl.OwnLease(own, lease.Rev, planned.Rev), err
}

// LeaseKeepAlive implements pb.LeaseServer.
func (s *LeaseServer) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	return renewEach(stream, func(ctx context.Context, id int64) (*pb.LeaseKeepAliveResponse, error) {
		s.guard.forgetGrant(id)
		return s.renew(ctx, id)
	})
}

// maxRenewals is how many leases a client can renew at the same time by one stream. etcd's clients
// have one stream for all their leases.
const maxRenewals = 64

// renewEach answers the requests of a stream, each as soon as its lease is renewed. The first error
// ends the stream.
func renewEach(
	stream pb.Lease_LeaseKeepAliveServer,
	renew func(context.Context, int64) (*pb.LeaseKeepAliveResponse, error),
) error {
	renewals, ctx := errgroup.WithContext(stream.Context())
	renewals.SetLimit(maxRenewals)
	var sending wait.Mutex
	for {
		var q *pb.LeaseKeepAliveRequest
		if err := ReceiveUntil(ctx, func() (err error) { q, err = stream.Recv(); return err }); err != nil {
			if failed := renewals.Wait(); failed != nil || errors.Is(err, io.EOF) {
				return failed
			}
			return err
		}

		renewals.Go(func() error {
			answer, err := renew(ctx, q.ID)
			if err != nil {
				return GRPCError(err)
			}
			sending.Lock()
			defer sending.Unlock()
			return stream.Send(answer)
		})
	}
}

// renew renews a lease. The answer has a TTL of 0 if it does not exist.
func (s *Store) renew(ctx context.Context, id int64) (*pb.LeaseKeepAliveResponse, error) {
	v := s.Latest(ctx)
	v.readAhead(s.Dir.stateRead(), client.Read{Path: s.Dir.ttlFile(id)}, client.Read{Path: ctl.Lease})
	is, err := v.State()
	if err != nil {
		return nil, err
	}

	lifetime, err := v.renewable(id)
	if err != nil {
		return nil, err
	}
	if file := s.Dir.SessionFile(id); lifetime > 0 {
		_, err = s.Client.Commit(ctx,
			new(client.Txn).Check(file, client.Clobber).Set(file, client.Clobber, sessionText(lifetime)))
	}
	if errors.Is(err, client.ErrRevMismatch) {
		lifetime, err = 0, nil
	}
	// Read the TTL again: the planned outage that extended it may have ended before the commit.
	if err == nil && lifetime == ctl.OutageLease {
		lifetime, err = s.Latest(ctx).renewable(id)
	}
	return &pb.LeaseKeepAliveResponse{Header: s.Header(is.Changed), ID: id, TTL: int64(lifetime / time.Second)}, err
}

// LeaseTimeToLive implements pb.LeaseServer.
func (s *LeaseServer) LeaseTimeToLive(ctx context.Context, q *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	return build(ctx, func() (*pb.LeaseTimeToLiveResponse, error) { return s.describeLease(s.Latest(ctx), q) })
}

func (s *LeaseServer) describeLease(v *View, q *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	wanted := []client.Read{{Path: s.Dir.SessionFile(q.ID)}, s.Dir.stateRead(), {Path: s.Dir.ttlFile(q.ID)}, {Path: ctl.ID}}
	if q.Keys {
		wanted = append(wanted, s.Dir.linksRead(q.ID))
	}
	v.readAhead(wanted...)
	session, err := v.file(s.Dir.SessionFile(q.ID))
	if err != nil {
		return nil, err
	}

	is, err := v.State()
	if err != nil {
		return nil, err
	}

	answer := &pb.LeaseTimeToLiveResponse{Header: s.Header(is.Changed), ID: q.ID, TTL: -1}
	if session.Rev == client.Missing {
		return answer, nil
	}

	lifetime, err := v.granted(q.ID)
	if err != nil {
		return nil, err
	}

	cluster, err := v.file(ctl.ID)
	if err != nil {
		return nil, err
	}

	left := s.timeLeft(&session, &cluster, lifetime)
	// Report a TTL of at least 1, since programs treat 0 as expired.
	answer.GrantedTTL, answer.TTL = int64(lifetime/time.Second), max(int64(left/time.Second), 1)
	if q.Keys {
		links, err := s.keysOf(v, q.ID, math.MaxInt)
		if err == nil {
			err = s.guard.checkList(v, q.ID, len(links))
		}
		if err != nil {
			return nil, err
		}
		for _, link := range links {
			key, _ := s.Dir.key(strings.TrimPrefix(link.Path, ctl.Links))
			answer.Keys = append(answer.Keys, []byte(key))
		}
	}
	return answer, nil
}

// timeLeft returns how long a lease lives without another renewal. The session's file has the exact
// deadline, but by the clock of the gateway that renewed the lease. So the renewal's age is clamped to
// the bounds from s.times. cluster is the file ctl.ID, which a recovery writes. A recovery restarts each
// lease's TTL, and can leave the session's file from a much earlier renewal.
//
// Leases do not age while the cluster is down. But an outage that this gateway saw may have affected
// only its own connection. So outages are subtracted from the age only if the lease has outlived its
// TTL.
func (s *LeaseServer) timeLeft(session, cluster *client.File, lifetime time.Duration) time.Duration {
	now := time.Now()
	age := lifetime - ctl.ParseSession(string(session.Value)).Deadline.Sub(now)
	if recovered, _ := cluster.Origin(); cluster.Rev > session.Rev {
		age = min(age, now.Sub(recovered))
	}
	least, most := s.times.Bounds(max(session.Rev, cluster.Rev), now)
	if age = min(max(age, least), most); age >= lifetime {
		age -= s.times.outageSince(now.Add(-age))
	}
	return min(max(lifetime-age, 0), lifetime)
}

// LeaseLeases implements pb.LeaseServer.
func (s *LeaseServer) LeaseLeases(ctx context.Context, _ *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	return build(ctx, func() (*pb.LeaseLeasesResponse, error) { return s.listLeases(s.Latest(ctx)) })
}

func (s *LeaseServer) listLeases(v *View) (*pb.LeaseLeasesResponse, error) {
	is, err := v.State()
	if err != nil {
		return nil, err
	}

	answer := &pb.LeaseLeasesResponse{Header: s.Header(is.Changed)}
	deadlines := make(map[int64]time.Time)
	err = v.EachLease(ctl.Sessions+"/"+s.Dir.SessionPrefix(), func(id int64, text string) {
		answer.Leases = append(answer.Leases, &pb.LeaseStatus{ID: id})
		deadlines[id] = ctl.ParseSession(text).Deadline
	})

	slices.SortFunc(answer.Leases, func(a, b *pb.LeaseStatus) int { return deadlines[a.ID].Compare(deadlines[b.ID]) })
	return answer, err
}

// LeaseRevoke implements pb.LeaseServer.
func (s *LeaseServer) LeaseRevoke(ctx context.Context, q *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	rev, keys, err := s.revoke(ctx, q.ID)
	if err != nil {
		return nil, err
	}

	answer := new(pb.LeaseRevokeResponse)
	const applied = "the lease was revoked at revision %d, but some of its keys may not be deleted yet"
	return answer, readAfter(ctx, applied, rev, func() (err error) {
		if err = s.awaitCleanUp(ctx, s.Dir.Session(q.ID), rev); err == nil {
			answer.Header, err = s.revokedHeader(ctx, rev, keys)
		}
		return err
	})
}

// revokedAtOnce is how many keys fit into the transaction that deletes their lease.
const revokedAtOnce = (client.MostSteps - 2) / 2

// revokedHeader returns the response header for a lease that was revoked at revision rev, and had the
// given number of keys. The header's revision is rev or, for a lease without keys, the revision of the
// preceding change of a key. If the keys did not fit into one transaction, it is a revision at which all
// are deleted.
func (s *LeaseServer) revokedHeader(ctx context.Context, rev int64, keys int) (*pb.ResponseHeader, error) {
	switch {
	case keys == 0:
		if is, err := s.asOf(ctx, rev).State(); !errors.Is(err, client.ErrTooLate) {
			return s.Header(is.Changed), err
		}
	case keys <= revokedAtOnce:
		return s.Header(rev), nil
	}
	return s.LatestHeader(ctx)
}

// revoke deletes a lease and its keys in one transaction: see lease_seal.go. If the keys do not fit into
// one transaction, the members of the cluster delete the rest. keys is how many the lease had, or
// any number above revokedAtOnce if they did not fit.
func (s *LeaseServer) revoke(ctx context.Context, id int64) (rev int64, keys int, err error) {
	for attempt := 0; ; attempt++ {
		sealed := int64(client.Clobber)
		if attempt < maxSeals {
			if sealed, err = s.seal(ctx, id); err != nil {
				return 0, 0, err
			}
		}
		if rev, keys, err = s.deleteLease(ctx, id, sealed); !errors.Is(err, client.ErrRevMismatch) {
			return rev, keys, err
		}
	}
}

// deleteLease makes one attempt to delete a lease and its keys. sealed is the revision that the lease's
// file must still have, or client.Clobber for any. The error is client.ErrRevMismatch if that file has
// changed, or a key has moved to another lease.
func (s *LeaseServer) deleteLease(ctx context.Context, id, sealed int64) (rev int64, keys int, err error) {
	v := s.Latest(ctx)
	v.readAhead(client.Read{Path: s.Dir.SessionFile(id)}, s.Dir.linksRead(id))
	if err := v.checkLease(id); err != nil {
		return 0, 0, err
	}

	links, err := s.keysOf(v, id, revokedAtOnce+1)
	if err != nil {
		return 0, 0, err
	}

	file := s.Dir.SessionFile(id)
	t := new(client.Txn).Check(file, sealed).Del(file, client.Clobber)
	for _, link := range links[:min(len(links), revokedAtOnce)] {
		t.Check(link.Path, link.Rev).Del(strings.TrimPrefix(link.Path, ctl.Links), client.Clobber)
	}
	rev, err = s.commit(ctx, t)
	return rev, len(links), err
}

// awaitCleanUp waits until the cluster has deleted all files of a session that ended at revision rev.
func (s *LeaseServer) awaitCleanUp(ctx context.Context, session string, rev int64) error {
	note := ctl.Ended + "/" + session
	for {
		_, is, err := s.Client.Stat(ctx, note)
		if err != nil || is == client.Missing {
			return err
		}
		ev, err := s.Client.OneFile().Wait(ctx, note, max(is, rev)+1)
		if err != nil || ev.Del {
			return err
		}
	}
}

// ReceiveUntil returns the result of receive, or context.Cause(ctx) if ctx ends first. In that case
// receive keeps running in the background until its gRPC stream ends.
func ReceiveUntil(ctx context.Context, receive func() error) error {
	received := make(chan error, 1)
	go func() { received <- receive() }()
	select {
	case err := <-received:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
