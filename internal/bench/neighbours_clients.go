package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
)

// neighbour is a client of the table "neighbours".
type neighbour interface {
	libraryClient
	setAll(ctx context.Context, paths []string, value []byte) error // in one transaction
	deleteDir(ctx context.Context, dir string) error
	beginSession(ctx context.Context) (sessionEnd, error) // with Doozer's default lease
}

// sessionEnd closes a session, and reports whether it has lived until then.
type sessionEnd func() (lived bool)

// dialNeighbour connects to a node of the system with that name.
func dialNeighbour(ctx context.Context, system, addr string) (neighbour, error) {
	if system == "etcd" {
		c, err := newEtcdClient(addr)
		return etcdClient{c}, err
	}
	c, err := client.Dial(ctx, addr)
	return doozerClient{c}, err
}

func (c doozerClient) setAll(ctx context.Context, paths []string, value []byte) error {
	txn := new(client.Txn)
	for _, path := range paths {
		txn.Set(path, client.Clobber, value)
	}
	_, err := c.Commit(ctx, txn)
	return err
}

func (c doozerClient) deleteDir(ctx context.Context, dir string) error {
	_, err := c.Commit(ctx, new(client.Txn).DelRange(client.Range{Dir: dir}, client.Clobber))
	return err
}

func (c doozerClient) beginSession(ctx context.Context) (sessionEnd, error) {
	s, err := c.NewSession(ctx)
	return func() bool { return s.Err() == nil && s.Close(ctx) == nil }, err
}

func (c etcdClient) setAll(ctx context.Context, paths []string, value []byte) error {
	var puts []clientv3.Op
	for _, path := range paths {
		puts = append(puts, clientv3.OpPut(path, string(value)))
	}
	_, err := c.Txn(ctx).Then(puts...).Commit()
	return err
}

func (c etcdClient) deleteDir(ctx context.Context, dir string) error {
	_, err := c.Delete(ctx, dir+"/", clientv3.WithPrefix())
	return err
}

func (c etcdClient) beginSession(ctx context.Context) (sessionEnd, error) {
	ttl := concurrency.WithTTL(int(proto.DefaultLease.Seconds()))
	s, err := concurrency.NewSession(c.Client, ttl, concurrency.WithContext(ctx))
	return func() bool { return s.Ctx().Err() == nil && s.Close() == nil }, err
}

// carelessCommand makes this program the client with the large writes. Its argument is a
// carelessLoad, and it prints a carelessReport, both in JSON.
const carelessCommand = "careless"

const (
	largeAtOnce = 64
	largeBytes  = 1_000_000
	maxLarge    = 1500 // writes; etcd's default quota is 2 GiB
)

// carelessLoad is large writes on one connection, which also has a session.
type carelessLoad struct {
	System, Addr string
	Time         time.Duration
}

// carelessReport is the result of a carelessLoad.
type carelessReport struct {
	Rate        float64 // of the writes that succeeded
	Failed      int64
	KeptSession bool
}

// runApart runs the load in another process, so that its garbage does not delay the polite client.
func (l carelessLoad) runApart(ctx context.Context) (r carelessReport, err error) {
	self, err := os.Executable()
	if err != nil {
		return r, err
	}
	arg, err := json.Marshal(l)
	if err != nil {
		return r, err
	}
	cmd := exec.CommandContext(ctx, self, carelessCommand, string(arg))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return r, fmt.Errorf("the careless client: %w", err)
	}
	err = json.Unmarshal(out, &r)
	return r, err
}

// runCareless is carelessCommand.
func runCareless(arg string) error {
	var l carelessLoad
	err := json.Unmarshal([]byte(arg), &l)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), neighbourTime)
	defer cancel()
	c, err := dialNeighbour(ctx, l.System, l.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	endSession, err := c.beginSession(ctx)
	if err != nil {
		return err
	}

	value := make([]byte, largeBytes)
	rand.Read(value)
	var sent, done, failed atomic.Int64
	var writers sync.WaitGroup
	begun := time.Now()
	for i := range largeAtOnce {
		writers.Go(func() {
			for time.Since(begun) < l.Time && sent.Add(1) <= maxLarge {
				err := c.set(ctx, fmt.Sprint("/careless/", i), value)
				if err != nil {
					failed.Add(1)
				} else {
					done.Add(1)
				}
			}
		})
	}
	writers.Wait()
	rate := float64(done.Load()) / time.Since(begun).Seconds()
	return json.NewEncoder(os.Stdout).Encode(carelessReport{rate, failed.Load(), endSession()})
}
