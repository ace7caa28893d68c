package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/ha/doozer/internal/sys/wait"
)

// This file has the everyday calls of a light user, for the tests in virtual time.

const (
	lightUser  = "light"
	lightDelay = time.Second // the longest time for an errand. In virtual time, only waiting takes any.
)

// work repeats the errands until ctx ends. The pause doubles each time.
func (u *virtualUser) work(ctx context.Context, prefix string) error {
	for pause := 50 * time.Millisecond; wait.Sleep(ctx, pause); pause = min(2*pause, 2*time.Second) {
		if err := u.runErrands(prefix); err != nil {
			return err
		}
	}
	return nil
}

// runErrands makes each call once, with keys that begin with prefix. It also fails if the client has had to reconnect.
func (u *virtualUser) runErrands(prefix string) error {
	for _, errand := range []struct {
		name string
		run  func(context.Context, []byte) error
	}{{"a write, its watch and a range", u.writeAndRead}, {"a lock", u.passLock}, {"the health", u.checkHealth}} {
		ctx, cancel := context.WithTimeout(u.ctx, lightDelay)
		err := errand.run(ctx, []byte(prefix))
		if cancel(); err != nil {
			return fmt.Errorf("%s: %w", errand.name, err)
		}
	}
	if u.dials.Load() > 1 {
		return errors.New("the client was disconnected")
	}
	return nil
}

func (u *virtualUser) writeAndRead(ctx context.Context, key []byte) error {
	put, err := pb.NewKVClient(u).Put(ctx, &pb.PutRequest{Key: key, Value: make([]byte, 30_000)})
	if err != nil {
		return err
	}
	watch, err := pb.NewWatchClient(u).Watch(ctx)
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: key, StartRevision: put.Header.Revision}
	err = watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	for a := new(pb.WatchResponse); err == nil && len(a.Events) == 0 && a.CompactRevision == 0; {
		a, err = watch.Recv()
	}
	if err != nil {
		return err
	}
	got, err := pb.NewKVClient(u).Range(ctx, &pb.RangeRequest{Key: key, RangeEnd: fmt.Appendf(nil, "%s+", key)})
	if err == nil && got.Count != 1 {
		return fmt.Errorf("the range has %d keys; want 1", got.Count)
	}
	return err
}

// passLock lets a second lease wait for a lock, renews the first lease, and releases the lock.
func (u *virtualUser) passLock(ctx context.Context, name []byte) error {
	leases, locks := pb.NewLeaseClient(u), v3lockpb.NewLockClient(u)
	var ids [2]int64
	for i := range ids {
		lease, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 60})
		if err != nil {
			return err
		}
		ids[i] = lease.ID
	}
	if _, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: name, Lease: ids[0]}); err != nil {
		return err
	}
	passed := make(chan error, 1)
	go func() {
		_, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: name, Lease: ids[1]})
		passed <- err
	}()
	time.Sleep(10 * time.Millisecond)
	if len(passed) > 0 {
		return fmt.Errorf("the second lease has not waited: %v", <-passed)
	}
	renewErr := u.renew(ctx, ids[0])
	_, firstErr := leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: ids[0]})
	waitErr := <-passed
	_, secondErr := leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: ids[1]})
	return errors.Join(renewErr, firstErr, waitErr, secondErr)
}

func (u *virtualUser) renew(ctx context.Context, id int64) error {
	renewals, err := pb.NewLeaseClient(u).LeaseKeepAlive(ctx)
	if err == nil {
		err = errors.Join(renewals.Send(&pb.LeaseKeepAliveRequest{ID: id}), renewals.CloseSend())
	}
	if err == nil {
		_, err = renewals.Recv()
	}
	return err
}

func (u *virtualUser) checkHealth(ctx context.Context, _ []byte) error {
	health, err := grpc_health_v1.NewHealthClient(u).Check(ctx, new(grpc_health_v1.HealthCheckRequest))
	if err == nil && health.Status != grpc_health_v1.HealthCheckResponse_SERVING {
		return fmt.Errorf("the gateway is %v", health.Status)
	}
	return err
}
