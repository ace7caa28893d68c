package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
)

// libraryClient is a connection of a client library. Its methods wait for the answer, and may be
// called concurrently.
type libraryClient interface {
	set(ctx context.Context, path string, value []byte) error
	get(ctx context.Context, path string) ([]byte, error)
	// watch returns a function that waits for further changes in a directory, and returns the new
	// values.
	watch(ctx context.Context, dir string) (next func() ([][]byte, error), err error)
	io.Closer
}

// library keeps requests outstanding with a client library. Each has a goroutine.
type library struct{ libraryClient }

// retryAfter is the time from an error to the next request, for loads with patience.
const retryAfter = 2 * time.Millisecond

func (l library) keepBusy(ctx context.Context, s *share) error {
	g := newGroup(ctx)
	for range s.outstanding {
		g.start(func(ctx context.Context) error {
			for {
				begun := time.Now()
				if !begun.Before(s.end) {
					return nil
				}
				err := l.request(ctx, s, s.nextFile())
				switch {
				case err == nil:
					s.recordAnswer(begun, time.Now())
				case s.patience == 0 || ctx.Err() != nil || errors.Is(err, errWrong):
					return err
				default:
					time.Sleep(retryAfter)
				}
			}
		})
	}
	return g.wait()
}

// request sends a request for a file, and checks the answer.
func (l library) request(ctx context.Context, s *share, file int) error {
	if s.patience > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.patience)
		defer cancel()
	}

	path, want := s.requests[file].path, s.requests[file].value
	if s.kind == writes || s.kind == mixed && rand.N(10) == 0 {
		return l.set(ctx, path, want)
	}

	value, err := l.get(ctx, path)
	if err == nil && !bytes.Equal(value, want) {
		err = fmt.Errorf("%w: file %d has value %q", errWrong, file, value)
	}
	return err
}

// doozerClient is Doozer's Go client.
type doozerClient struct{ *client.Client }

func (c doozerClient) set(ctx context.Context, path string, value []byte) error {
	_, err := c.Set(ctx, path, client.Clobber, value)
	return err
}

func (c doozerClient) get(ctx context.Context, path string) ([]byte, error) {
	value, _, err := c.Get(ctx, path)
	return value, err
}

func (c doozerClient) watch(ctx context.Context, dir string) (func() ([][]byte, error), error) {
	w, err := c.Watch(ctx, dir+"/*", 0)
	var events []client.Event
	return func() (values [][]byte, err error) {
		events, err = w.NextBatch(events[:0])
		for _, e := range events {
			values = append(values, e.Value)
		}
		return values, err
	}, err
}

// etcdClient is etcd's Go client.
type etcdClient struct{ *clientv3.Client }

// newEtcdClient returns a client of a member without TLS.
func newEtcdClient(addr string) (*clientv3.Client, error) {
	return login{}.newEtcdClient([]string{addr})
}

func (c etcdClient) set(ctx context.Context, path string, value []byte) error {
	_, err := c.Put(ctx, path, string(value))
	return err
}

// get is linearizable, as Get is without options.
func (c etcdClient) get(ctx context.Context, path string) ([]byte, error) {
	resp, err := c.Get(ctx, path)
	if err != nil || len(resp.Kvs) == 0 {
		return nil, err
	}
	return resp.Kvs[0].Value, nil
}

func (c etcdClient) watch(ctx context.Context, dir string) (func() ([][]byte, error), error) {
	changes := c.Watch(ctx, dir+"/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	created := <-changes // also if the context ends
	var rev int64
	return func() (values [][]byte, err error) {
		r, open := <-changes
		for _, e := range r.Events {
			if e.Kv.ModRevision <= rev { // it would count as a write that happened twice
				return nil, fmt.Errorf("%w: a watch has received revision %d after %d", errWrong, e.Kv.ModRevision, rev)
			}
			rev = e.Kv.ModRevision
			values = append(values, e.Kv.Value)
		}
		if !open || r.Canceled {
			err = errors.Join(errors.New("a watch ended"), r.Err())
		}
		return values, err
	}, created.Err()
}
