package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// The prefixes of the queue's keys. The restricted user may write them.
const (
	etcdQueue = programsDir + "/queue/"
	etcdJobs  = etcdQueue + "jobs/"
	etcdDone  = etcdQueue + "done/"
	etcdLocks = etcdQueue + "locks/"
)

// etcdRecipes runs the recipes with etcd's Go client, step for step as the manual's programs do.
type etcdRecipes struct {
	*system
	observer *clientv3.Client
	workers  atomic.Int64 // the number of started workers, which spreads them over the members
}

func newEtcdRecipes(ctx context.Context, s *system) (*etcdRecipes, error) {
	c, err := s.dial(ctx, s.addrs[0])
	if err != nil {
		return nil, err
	}
	s.clients = append(s.clients, c)
	return &etcdRecipes{system: s, observer: c.(etcdClient).Client}, nil
}

func (r *etcdRecipes) fillQueue(ctx context.Context, jobs int) error {
	const perTxn = 100
	_, err := r.observer.Delete(ctx, etcdQueue, clientv3.WithPrefix())
	for first := 0; first < jobs && err == nil; first += perTxn {
		var puts []clientv3.Op
		for i := first; i < min(first+perTxn, jobs); i++ {
			puts = append(puts, clientv3.OpPut(etcdJobs+jobName(i), jobValue))
		}
		_, err = r.observer.Txn(ctx).Then(puts...).Commit()
	}
	return err
}

func (r *etcdRecipes) countResults(ctx context.Context) (int, error) {
	got, err := r.observer.Get(ctx, etcdDone, clientv3.WithPrefix(), clientv3.WithLimit(1))
	if err != nil || got.Count == 0 {
		return 0, err
	}
	return int(got.Count), expect(string(got.Kvs[0].Value), jobResult, nil)
}

func (r *etcdRecipes) runWorker(ctx context.Context) error {
	l, err := r.dial(ctx, r.addrs[int(r.workers.Add(1))%len(r.addrs)])
	if err != nil {
		return err
	}
	defer l.Close()
	c := l.(etcdClient).Client
	session, err := concurrency.NewSession(c)
	if err != nil {
		return err
	}
	defer session.Close()
	jobs, err := mirrorKeys(ctx, c, etcdJobs)
	if err != nil {
		return err
	}

	for key := ""; ctx.Err() == nil; {
		if key = jobs.after(key); key == "" {
			_ = pauseFor(ctx, retryAfter) // the loop's condition notices the end
			continue
		}
		// A job is not interrupted, so that none is committed after the worker has returned.
		if hasRun, err := runEtcdJob(context.WithoutCancel(ctx), session, key); err != nil {
			return err
		} else if hasRun {
			key = ""
		}
	}
	return nil
}

// runEtcdJob locks a job, and replaces it by its result. It returns false if another worker has the job.
func runEtcdJob(ctx context.Context, s *concurrency.Session, key string) (hasRun bool, err error) {
	name := strings.TrimPrefix(key, etcdJobs)
	lock := concurrency.NewMutex(s, etcdLocks+name)
	if err := lock.TryLock(ctx); errors.Is(err, concurrency.ErrLocked) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, lock.Unlock(ctx)) }()
	got, err := s.Client().Get(ctx, key)
	if err != nil || len(got.Kvs) == 0 {
		return false, err
	}

	job := got.Kvs[0]
	result, err := s.Client().Txn(ctx).
		If(lock.IsOwner(), clientv3.Compare(clientv3.ModRevision(key), "=", job.ModRevision)).
		Then(clientv3.OpDelete(key), clientv3.OpPut(etcdDone+name, hex.EncodeToString(job.Value))).Commit()
	return err == nil && result.Succeeded, err
}

// keyMirror has the sorted keys with a prefix.
type keyMirror struct {
	mu   sync.Mutex
	keys []string
}

// mirrorKeys reads the keys with a prefix, and follows their deletions until ctx ends.
func mirrorKeys(ctx context.Context, c *clientv3.Client, prefix string) (*keyMirror, error) {
	got, err := c.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	m := new(keyMirror)
	for _, kv := range got.Kvs {
		m.keys = append(m.keys, string(kv.Key))
	}
	changes := c.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(got.Header.Revision+1), clientv3.WithFilterPut())
	go func() {
		for r := range changes {
			m.mu.Lock()
			for _, e := range r.Events {
				if i, isKnown := slices.BinarySearch(m.keys, string(e.Kv.Key)); isKnown {
					m.keys = slices.Delete(m.keys, i, i+1)
				}
			}
			m.mu.Unlock()
		}
	}()
	return m, nil
}

// after returns the first key that is greater than key, or "".
func (m *keyMirror) after(key string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i, _ := slices.BinarySearch(m.keys, key+"\x00"); i < len(m.keys) {
		return m.keys[i]
	}
	return ""
}

func etcdCounter(l libraryClient) counter {
	c := l.(etcdClient)
	return func(ctx context.Context) (int64, error) {
		for {
			got, err := c.Get(ctx, counterFile)
			if err != nil {
				return 0, err
			}
			var value []byte
			var rev int64
			if len(got.Kvs) > 0 {
				value, rev = got.Kvs[0].Value, got.Kvs[0].ModRevision
			}
			n, err := nextNumber(value)
			if err != nil {
				return 0, err
			}
			result, err := c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(counterFile), "=", rev)).
				Then(clientv3.OpPut(counterFile, fmt.Sprint(n))).Commit()
			if err != nil || result.Succeeded {
				return n, err
			}
		}
	}
}
