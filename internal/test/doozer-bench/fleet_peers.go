package main

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
)

// The programs of a fleet at etcd and ZooKeeper. Each has one connection, a session with a key, and
// a watch. They do not register again after the end of their session.

// runEtcdProgram runs a program until its watch fails.
func runEtcdProgram(ctx context.Context, at fleetTarget, file string, tally *fleetTally) error {
	first := rand.N(len(at.Addrs))
	c, err := at.User.newEtcdClient(slices.Concat(at.Addrs[first:], at.Addrs[:first]),
		grpc.WithDisableServiceConfig(), // with it, a client connects to each member
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return tally.dial(ctx, "tcp", addr)
		}))
	if err != nil {
		return err
	}
	defer c.Close()

	var config *clientv3.TxnResponse
	if err := untilDone(ctx, func(ctx context.Context) error {
		session, err := concurrency.NewSession(c, concurrency.WithTTL(int(fleetLease.Seconds())))
		if err != nil {
			return err
		}
		config, err = c.Txn(ctx).Then(clientv3.OpGet(configDir+"/", clientv3.WithPrefix()),
			clientv3.OpPut(file, "", clientv3.WithLease(session.Lease()))).Commit()
		if err != nil {
			session.Orphan()
			return err
		}
		context.AfterFunc(session.Ctx(), tally.noteEnded)
		return nil
	}); err != nil {
		return err
	}

	version, keys := -1, config.Responses[0].GetResponseRange().Kvs
	if err := tally.noteConfig(&version, len(keys), string(keys[len(keys)-1].Value)); err != nil {
		return err
	}
	for r := range c.Watch(ctx, configDir+"/", clientv3.WithPrefix(), clientv3.WithRev(config.Header.Revision+1)) {
		err = r.Err()
		for _, e := range r.Events {
			if err := tally.noteConfig(&version, len(keys), string(e.Kv.Value)); err != nil {
				return err
			}
		}
	}
	return cmp.Or(err, errors.New("the watch has ended"))
}

// runZooKeeperProgram runs a program until it reads a wrong version. It watches only that file.
func runZooKeeperProgram(ctx context.Context, at fleetTarget, file string, tally *fleetTally) error {
	noteEnded := sync.OnceFunc(tally.noteEnded)
	c, err := connectZooKeeper(at.Addrs, func(network, addr string, timeout time.Duration) (net.Conn, error) {
		tally.noteDial()
		return net.DialTimeout(network, addr, timeout)
	}, func(e zk.Event) {
		if e.State == zk.StateExpired {
			noteEnded()
		}
	})
	if err != nil {
		return err
	}
	defer c.Close()

	var files []string
	if err := untilDone(ctx, func(context.Context) error {
		_, err := c.Create(file, nil, zk.FlagEphemeral, zk.WorldACL(zk.PermAll))
		if err == nil || errors.Is(err, zk.ErrNodeExists) {
			files, _, err = c.Children(configDir)
		}
		return err
	}); err != nil {
		return err
	}

	for version := -1; ctx.Err() == nil; {
		value, _, changed, err := c.GetW(versionFile)
		if err != nil {
			time.Sleep(time.Second) // the library reconnects
			continue
		}
		if err := tally.noteConfig(&version, len(files), string(value)); err != nil {
			return err
		}
		<-changed
	}
	return context.Cause(ctx)
}
