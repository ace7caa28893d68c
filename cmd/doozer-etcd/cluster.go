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
)

// clusterServer is etcd's service Cluster. Clients connect to the addresses that it lists, so these
// are doozer-etcd, not nodes.
type clusterServer struct {
	pb.UnimplementedClusterServer
	*keyStore
	majority *majority
	urls     []string
	siblings *siblings // if not nil, it finds further URLs
}

// MemberList needs a majority only if the client asks for that. The member has no peers, but
// clients expect addresses for them.
func (s *clusterServer) MemberList(ctx context.Context, q *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	urls := s.urls
	if s.siblings != nil {
		urls = s.siblings.list(ctx, urls[0])
	}
	answer := &pb.MemberListResponse{
		Members: []*pb.Member{{ID: memberID, Name: "doozer", PeerURLs: urls, ClientURLs: urls}},
	}
	var err error
	if q.Linearizable {
		answer.Header, err = s.latestHeader(ctx)
	} else {
		answer.Header, err = s.majority.bestHeader(ctx, s.keyStore)
	}
	return answer, err
}

// maintenanceServer is etcd's service Maintenance.
type maintenanceServer struct {
	pb.UnimplementedMaintenanceServer
	*keyStore
	majority *majority
}

// Status has no leader, and an error that says so, while the cluster has no majority.
func (s *maintenanceServer) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	v, err := s.majority.bestView(ctx, s.keyStore)
	if err != nil {
		return nil, err
	}
	node, err := s.client.Status(ctx)
	if err != nil {
		return nil, err
	}

	answer := &pb.StatusResponse{
		Header: s.header(v.is.Changed), Version: version.Version, StorageVersion: version.APIVersion + ".0",
		Leader: memberID, RaftTerm: 1, RaftIndex: uint64(v.is.Rev), RaftAppliedIndex: uint64(v.is.Rev),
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
func (s *maintenanceServer) Alarm(ctx context.Context, q *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	if q.Action != pb.AlarmRequest_GET {
		return s.UnimplementedMaintenanceServer.Alarm(ctx, q)
	}
	header, err := s.latestHeader(ctx)
	return &pb.AlarmResponse{Header: header}, err
}

// Defragment succeeds at once: the cluster has its keys in memory, and no gaps to close.
func (s *maintenanceServer) Defragment(ctx context.Context, _ *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	header, err := s.majority.bestHeader(ctx, s.keyStore)
	return &pb.DefragmentResponse{Header: header}, err
}

// HashKV returns a hash of all keys as of a revision. It is the same at each doozer-etcd, but not
// that of an etcd.
func (s *maintenanceServer) HashKV(ctx context.Context, q *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	v, err := s.majority.bestView(ctx, s.keyStore)
	if err != nil {
		return nil, err
	}
	compacted, err := v.compactedRev()
	if err != nil {
		return nil, err
	}

	now, err := v.state()
	if err != nil {
		return nil, err
	}
	if q.Revision > 0 {
		if v, err = v.past(q.Revision); err != nil {
			return nil, err
		}
	}

	h := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	for kv, err := range v.all() {
		if q.Revision > 0 {
			err = pastError(err)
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
		Header:          s.header(now.Changed),
		Hash:            h.Sum32(),
		CompactRevision: compacted,
		HashRevision:    cmp.Or(q.Revision, now.Changed),
	}, nil
}
