package main

import (
	"cmp"
	"context"
	"hash/crc32"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/version"
	"google.golang.org/protobuf/proto"
)

// clusterServer is etcd's service Cluster. Clients connect to the addresses that it lists, so these
// are doozer-etcd, not nodes.
type clusterServer struct {
	pb.UnimplementedClusterServer
	*keyStore
	urls []string
}

func (s *clusterServer) MemberList(ctx context.Context, _ *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	header, err := s.latestHeader(ctx)
	members := []*pb.Member{{ID: memberID, Name: "doozer", ClientURLs: s.urls}}
	return &pb.MemberListResponse{Header: header, Members: members}, err
}

// maintenanceServer is etcd's service Maintenance.
type maintenanceServer struct {
	pb.UnimplementedMaintenanceServer
	*keyStore
}

func (s *maintenanceServer) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	is, err := s.latest(ctx).state()
	if err != nil {
		return nil, err
	}
	node, err := s.client.Status(ctx)
	if err != nil {
		return nil, err
	}
	return &pb.StatusResponse{
		Header: s.header(is.Changed), Version: version.Version, Leader: memberID, RaftTerm: 1,
		RaftIndex: uint64(is.Rev), RaftAppliedIndex: uint64(is.Rev), DbSize: node.Bytes, DbSizeInUse: node.Bytes,
	}, nil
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
	header, err := s.latestHeader(ctx)
	return &pb.DefragmentResponse{Header: header}, err
}

// HashKV returns a hash of all keys as of a revision. It is the same at each doozer-etcd, but not
// that of an etcd.
func (s *maintenanceServer) HashKV(ctx context.Context, q *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	v := s.latest(ctx)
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
