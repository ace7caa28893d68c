package main

import (
	"cmp"
	"context"
	"hash/crc32"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/api/v3/version"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/migrate"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
	"github.com/ha/doozer/internal/rights/own"
)

// clusterServer implements etcd's Cluster service. It lists the addresses of gateways, not of nodes,
// since etcd's clients connect to the listed addresses.
type clusterServer struct {
	pb.UnimplementedClusterServer
	*keyspace.Store
	majority *majority
	urls     []string
	siblings *siblings // finds the URLs of other nodes' gateways; may be nil
}

// MemberList presents the whole cluster as one etcd member. It needs a quorum only for a linearizable
// request. PeerURLs repeats the client URLs, because clients expect the field to be set.
func (s *clusterServer) MemberList(ctx context.Context, q *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	urls := s.urls
	if s.siblings != nil {
		urls = s.siblings.list(ctx, urls[0])
	}
	answer := &pb.MemberListResponse{
		Members: []*pb.Member{{ID: keyspace.MemberID, Name: "doozer", PeerURLs: urls, ClientURLs: urls}},
	}
	var err error
	if q.Linearizable {
		answer.Header, err = s.LatestHeader(ctx)
	} else {
		answer.Header, err = s.majority.bestHeader(ctx, s.Store)
	}
	return answer, err
}

// maintenanceServer implements etcd's Maintenance service.
type maintenanceServer struct {
	pb.UnimplementedMaintenanceServer
	*keyspace.Store
	majority *majority
}

// Status returns the cluster's status in etcd's format. Without a quorum, the response names no leader,
// and lists etcd's "no leader" error.
func (s *maintenanceServer) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	v, err := s.majority.bestView(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	node, err := s.Client.Status(ctx)
	if err != nil {
		return nil, err
	}

	header := v.Header(v.Is.Changed)
	answer := &pb.StatusResponse{
		Header: header, Version: version.Version, StorageVersion: version.APIVersion + ".0",
		Leader: keyspace.MemberID, RaftTerm: header.RaftTerm, RaftIndex: uint64(v.Is.Rev), RaftAppliedIndex: uint64(v.Is.Rev),
		DbSize: node.Bytes, DbSizeInUse: node.Bytes, DbSizeQuota: node.MaxBytes, DowngradeInfo: new(pb.DowngradeInfo),
	}
	if node.MaxBytes < 0 {
		answer.DbSizeQuota = math.MaxInt64
	}
	if s.majority.current().Err() != nil {
		answer.Leader, answer.Errors = 0, []string{rpctypes.ErrorDesc(errNoLeader)}
	}
	return answer, nil
}

// Alarm lists no alarms. Doozer refuses writes that exceed a limit, and needs no alarm for that.
// Activating and deactivating an alarm are not implemented.
func (s *maintenanceServer) Alarm(ctx context.Context, q *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	if q.Action != pb.AlarmRequest_GET {
		return s.UnimplementedMaintenanceServer.Alarm(ctx, q)
	}
	header, err := s.LatestHeader(ctx)
	return &pb.AlarmResponse{Header: header}, err
}

// Defragment succeeds without doing anything: the cluster holds its keys in memory, and has no database
// file to defragment.
func (s *maintenanceServer) Defragment(ctx context.Context, _ *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	header, err := s.majority.bestHeader(ctx, s.Store)
	return &pb.DefragmentResponse{Header: header}, err
}

// walkBytes is the memory of a call that reads all keys page by page.
const walkBytes = 8 << 20

// wholeView waits for the turn of a call that covers all keys, and returns its view. It refuses a user from
// whom keys can be hidden, since the result would look complete.
func (s *maintenanceServer) wholeView(ctx context.Context) (*keyspace.View, error) {
	mayRead, err := own.MayReadAll(ctx, s.Client, string(s.Dir), client.Local())
	if err != nil {
		return nil, err
	}
	if !mayRead {
		return nil, rpctypes.ErrGRPCPermissionDenied
	}
	if err := reads.Of(ctx).AwaitTurn(ctx, walkBytes); err != nil {
		return nil, err
	}
	return s.majority.bestView(ctx, s.Store)
}

// HashKV returns a hash of all keys as of a revision. All gateways compute the same hash, but it differs
// from etcd's hash of the same keys.
func (s *maintenanceServer) HashKV(ctx context.Context, q *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	v, err := s.wholeView(ctx)
	if err != nil {
		return nil, err
	}
	compacted, err := v.CompactedRev()
	if err != nil {
		return nil, err
	}

	now, err := v.State()
	if err != nil {
		return nil, err
	}
	header := v.Header(now.Changed)
	if q.Revision > 0 {
		if v, err = v.Past(q.Revision); err != nil {
			return nil, err
		}
	}

	h := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	for kv, err := range v.All() {
		if q.Revision > 0 {
			err = keyspace.PastError(err)
		}
		if err != nil {
			return nil, err
		}
		content, err := proto.MarshalOptions{Deterministic: true}.Marshal(kv)
		if err != nil {
			return nil, err
		}
		h.Write(content)
	}
	return &pb.HashKVResponse{
		Header:          header,
		Hash:            h.Sum32(),
		CompactRevision: compacted,
		HashRevision:    cmp.Or(q.Revision, now.Changed),
	}, nil
}

// Snapshot sends the keys and leases as a database of etcd, which "etcdctl snapshot restore"
// accepts. It has the latest change of each key, and no history.
func (s *maintenanceServer) Snapshot(_ *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer) error {
	v, err := s.wholeView(stream.Context())
	if err != nil {
		return err
	}
	return migrate.ExportSnapshot(v, stream)
}
