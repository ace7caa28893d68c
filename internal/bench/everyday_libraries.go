package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/client/v3/naming/endpoints"

	"github.com/ha/doozer/client"
)

// everydayProgram is a client of a system's Go library, with the steps of the everyday jobs.
type everydayProgram interface {
	libraryClient
	// setAll writes files in one transaction.
	setAll(ctx context.Context, paths []string, value []byte) error
	// increment adds 1 to a file with a compare-and-set, and returns the new number.
	increment(ctx context.Context, path string) (int64, error)
	// list reads a directory, and returns the bytes of all its values.
	list(ctx context.Context, dir string) (int, error)
	// watchFile follows the values of a file.
	watchFile(ctx context.Context, path string) (following, error)
	// waitForFile is watchFile with one request for each change, where the system has such a request.
	waitForFile(ctx context.Context, path string) (following, error)
	// mirror keeps a copy of a directory, and follows one file's value in that copy.
	mirror(ctx context.Context, dir, path string) (files int, _ following, _ error)
	// discover keeps a list of a service's instances with their addresses, and follows its length.
	discover(ctx context.Context, service string) (instances int, _ following, _ error)
	// register lists an instance, with a session of its own.
	register(ctx context.Context, service, name string) (leave undo, _ error)
	// locker opens a session for a lock.
	locker(ctx context.Context, dir string) (_ lockTaker, endSession undo, _ error)
}

type (
	// following calls changed after each change, until the client is closed.
	following func(changed func(string)) error
	// undo releases a lock, or ends a session.
	undo = func(ctx context.Context) error
	// lockTaker waits for a lock.
	lockTaker func(ctx context.Context) (release undo, _ error)
)

// openProgram reads the credentials, and returns a client that connects in the background. etcd's client
// gets one member, because it would connect to all that it knows.
func (at everydayTarget) openProgram(number int) (everydayProgram, error) {
	if at.File != "" {
		c, err := client.OpenFile(at.File)
		return doozerClient{c}, err
	}
	c, err := at.Login.newEtcdClient([]string{at.Addrs[number%len(at.Addrs)]})
	return etcdClient{c}, err
}

func (c doozerClient) increment(ctx context.Context, path string) (int64, error) {
	for {
		value, rev, err := c.Get(ctx, path)
		n, badValue := nextNumber(value)
		if err := errors.Join(err, badValue); err != nil {
			return 0, err
		}
		if _, err = c.Set(ctx, path, rev, fmt.Append(nil, n)); !errors.Is(err, client.ErrRevMismatch) {
			return n, err
		}
	}
}

func (c doozerClient) list(ctx context.Context, dir string) (size int, _ error) {
	for f, err := range c.Walk(ctx, dir+"/**") {
		if err != nil {
			return 0, err
		}
		size += len(f.Value)
	}
	return size, nil
}

func (c doozerClient) watchFile(ctx context.Context, path string) (following, error) {
	rev, err := c.Rev(ctx)
	if err != nil {
		return nil, err
	}
	w, err := c.Watch(ctx, path, rev+1)
	return func(changed func(string)) error {
		for ev, err := range w.All() {
			if err != nil {
				return err
			}
			changed(string(ev.Value))
		}
		return nil
	}, err
}

// waitForFile sends WAIT, as the clients of 2011 do. Without OneFile, the verb would be FOLLOW.
func (c doozerClient) waitForFile(ctx context.Context, path string) (following, error) {
	rev, err := c.Rev(ctx)
	return func(changed func(string)) error {
		for {
			ev, err := c.OneFile().Wait(ctx, path, rev+1)
			if err != nil {
				return err
			}
			rev = ev.Rev
			changed(string(ev.Value))
		}
	}, err
}

func (c doozerClient) mirror(ctx context.Context, dir, path string) (int, following, error) {
	m, err := c.Mirror(ctx, dir+"/**")
	if err != nil {
		return 0, nil, err
	}
	return m.View().Len(), func(changed func(string)) error {
		for view, err := range m.Views(ctx) {
			if err != nil {
				return err
			}
			f, _ := view.Get(path)
			changed(string(f.Value))
		}
		return nil
	}, nil
}

func (c doozerClient) discover(ctx context.Context, service string) (int, following, error) {
	found, err := c.Discover(ctx, service)
	if err != nil {
		return 0, nil, err
	}
	return len(found.Instances()), func(changed func(string)) error {
		for instances, err := range found.Updates(ctx) {
			if err != nil {
				return err
			}
			changed(strconv.Itoa(len(instances)))
		}
		return nil
	}, nil
}

func (c doozerClient) register(ctx context.Context, service, name string) (undo, error) {
	r, err := c.Register(ctx, service, name, []byte(instanceAddress))
	if err != nil {
		return nil, err
	}
	return r.Close, nil
}

func (c doozerClient) locker(ctx context.Context, dir string) (lockTaker, undo, error) {
	s, err := c.NewSession(ctx)
	if err != nil {
		return nil, nil, err
	}
	return func(ctx context.Context) (undo, error) {
		l, err := s.Lock(ctx, dir)
		if err != nil {
			return nil, err
		}
		return l.Unlock, nil
	}, s.Close, nil
}

// increment takes the current value from a failed transaction, as Kubernetes does.
func (c etcdClient) increment(ctx context.Context, path string) (int64, error) {
	got, err := c.Get(ctx, path)
	if err != nil {
		return 0, err
	}
	for old := got.Kvs[0]; ; {
		n, err := nextNumber(old.Value)
		if err != nil {
			return 0, err
		}
		result, err := c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(path), "=", old.ModRevision)).
			Then(clientv3.OpPut(path, fmt.Sprint(n))).Else(clientv3.OpGet(path)).Commit()
		if err != nil || result.Succeeded {
			return n, err
		}
		old = result.Responses[0].GetResponseRange().Kvs[0]
	}
}

func (c etcdClient) list(ctx context.Context, dir string) (size int, _ error) {
	got, err := c.Get(ctx, dir+"/", clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	for _, kv := range got.Kvs {
		size += len(kv.Value)
	}
	return size, nil
}

// watchFile needs no revision, because Watch returns when the member has the watch.
func (c etcdClient) watchFile(ctx context.Context, path string) (following, error) {
	changes := c.Watch(ctx, path)
	return func(changed func(string)) error {
		for r := range changes {
			if err := r.Err(); err != nil {
				return err
			}
			for _, ev := range r.Events {
				changed(string(ev.Kv.Value))
			}
		}
		return nil
	}, nil
}

func (c etcdClient) waitForFile(ctx context.Context, path string) (following, error) {
	return c.watchFile(ctx, path)
}

// followPrefix keeps a map of the keys in dir with their decoded values. After each batch of changes, it
// passes on what show returns.
func (c etcdClient) followPrefix(ctx context.Context, dir string, decode func([]byte) (string, error),
	show func(map[string]string) string) (map[string]string, following, error) {
	first, err := c.Get(ctx, dir+"/", clientv3.WithPrefix())
	if err != nil {
		return nil, nil, err
	}
	all := make(map[string]string, len(first.Kvs))
	for _, kv := range first.Kvs {
		if all[string(kv.Key)], err = decode(kv.Value); err != nil {
			return nil, nil, err
		}
	}
	changes := c.Watch(ctx, dir+"/", clientv3.WithPrefix(), clientv3.WithRev(first.Header.Revision+1))
	return all, func(changed func(string)) error {
		for r := range changes {
			if err := r.Err(); err != nil {
				return err
			}
			for _, ev := range r.Events {
				if ev.Type == clientv3.EventTypeDelete {
					delete(all, string(ev.Kv.Key))
				} else if all[string(ev.Kv.Key)], err = decode(ev.Kv.Value); err != nil {
					return err
				}
			}
			changed(show(all))
		}
		return nil
	}, nil
}

func (c etcdClient) mirror(ctx context.Context, dir, path string) (int, following, error) {
	asText := func(value []byte) (string, error) { return string(value), nil }
	all, loop, err := c.followPrefix(ctx, dir, asText, func(all map[string]string) string { return all[path] })
	return len(all), loop, err
}

// discover takes the steps of etcd's resolver for gRPC: it parses each new endpoint, and lists all addresses.
func (c etcdClient) discover(ctx context.Context, service string) (int, following, error) {
	list := func(all map[string]string) []string {
		return slices.AppendSeq(make([]string, 0, len(all)), maps.Values(all))
	}
	all, loop, err := c.followPrefix(ctx, service, endpointAddress, func(all map[string]string) string {
		return strconv.Itoa(len(list(all)))
	})
	return len(list(all)), loop, err
}

// endpointAddress returns the address in a value that etcd's package endpoints has written.
func endpointAddress(value []byte) (string, error) {
	var e endpoints.Endpoint
	if err := json.Unmarshal(value, &e); err != nil {
		return "", fmt.Errorf("parse the endpoint %q: %w", value, err)
	}
	return e.Addr, nil
}

// openSession returns a session with the lease of "etcdctl lock".
func (c etcdClient) openSession() (*concurrency.Session, undo, error) {
	s, err := concurrency.NewSession(c.Client, concurrency.WithTTL(10))
	return s, func(context.Context) error { return s.Close() }, err
}

func (c etcdClient) register(ctx context.Context, service, name string) (undo, error) {
	s, end, err := c.openSession()
	if err != nil {
		return nil, err
	}
	list, err := endpoints.NewManager(c.Client, service)
	if err != nil {
		return nil, err
	}
	return end, list.AddEndpoint(ctx, service+"/"+name, endpoints.Endpoint{Addr: instanceAddress}, clientv3.WithLease(s.Lease()))
}

func (c etcdClient) locker(_ context.Context, dir string) (lockTaker, undo, error) {
	s, end, err := c.openSession()
	if err != nil {
		return nil, nil, err
	}
	m := concurrency.NewMutex(s, dir)
	return func(ctx context.Context) (undo, error) { return m.Unlock, m.Lock(ctx) }, end, nil
}
