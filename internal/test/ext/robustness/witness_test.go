package robustness

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/model"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// change is all events of one revision.
type change struct {
	Rev     int64
	Events  []*clientv3.Event
	Revoked int64 // the lease that has ended at this revision, or 0
}

// witness records all changes by one watch, which has to outlast all faults and compactions.
type witness struct {
	mu      sync.Mutex
	changes []change
	ended   error
}

// newWitness watches all keys from the first revision, until ctx ends.
func newWitness(ctx context.Context, c *clientv3.Client) (*witness, error) {
	answers := c.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(1), clientv3.WithCreatedNotify())
	if a := <-answers; !a.Created {
		return nil, fmt.Errorf("the witness has no watch: %w", errors.Join(a.Err(), context.Cause(ctx)))
	}
	w := new(witness)
	go func() {
		for a := range answers {
			w.note(&a)
		}
	}()
	return w, nil
}

func (w *witness) note(a *clientv3.WatchResponse) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := a.Err(); err != nil {
		w.ended = fmt.Errorf("the watch of the witness has ended: %w", err)
	}
	for i, ev := range a.Events {
		if i == 0 || ev.Kv.ModRevision != a.Events[i-1].Kv.ModRevision {
			w.changes = append(w.changes, change{Rev: ev.Kv.ModRevision})
		}
		last := &w.changes[len(w.changes)-1]
		last.Events = append(last.Events, ev)
	}
}

// seen returns the changes so far, and the error that has ended the watch, if any.
func (w *witness) seen() ([]change, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changes, w.ended
}

// await waits until the changes are enough.
func (w *witness) await(ctx context.Context, enough func([]change) bool) error {
	for {
		changes, err := w.seen()
		if err != nil || enough(changes) {
			return err
		}
		if !wait.Sleep(ctx, poll) {
			return fmt.Errorf("the witness waits after %d changes: %w", len(changes), context.Cause(ctx))
		}
	}
}

// awaitMore waits for n further changes.
func (w *witness) awaitMore(ctx context.Context, n int) error {
	before, _ := w.seen()
	return w.await(ctx, func(changes []change) bool { return len(changes) >= len(before)+n })
}

// markRevoked sets Revoked in the changes, from the history of the nodes. Events do not tell a
// revoke from a deletion, and the checker would take it for that of a client whose request failed.
func markRevoked(ctx context.Context, admin testcluster.Login, changes []change) error {
	c, err := admin.Dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()

	ended := make(map[int64]int64)
	for ev, err := range c.PastChanges(ctx, ctl.Ended+"/*", changes[0].Rev, changes[len(changes)-1].Rev) {
		if err != nil {
			return fmt.Errorf("reading the ends of leases: %w", err)
		}
		if id, err := strconv.ParseInt(strings.TrimPrefix(path.Base(ev.Path), "etcd:"), 16, 64); err == nil && !ev.Del {
			ended[ev.Rev] = id
		}
	}
	for i := range changes {
		changes[i].Revoked = ended[changes[i].Rev]
	}
	return nil
}

// persistedRequests returns requests that make the changes: one for each, and the grant of each
// lease before its first use.
func persistedRequests(changes []change) (requests []model.EtcdRequest) {
	granted := map[int64]bool{0: true}
	for _, c := range changes {
		if c.Revoked != 0 {
			revoke := &model.LeaseRevokeRequest{LeaseID: c.Revoked}
			requests = append(requests, model.EtcdRequest{Type: model.LeaseRevoke, LeaseRevoke: revoke})
			continue
		}

		txn := new(model.TxnRequest)
		for _, ev := range c.Events {
			if !granted[ev.Kv.Lease] {
				granted[ev.Kv.Lease] = true
				grant := &model.LeaseGrantRequest{LeaseID: ev.Kv.Lease}
				requests = append(requests, model.EtcdRequest{Type: model.LeaseGrant, LeaseGrant: grant})
			}
			txn.OperationsOnSuccess = append(txn.OperationsOnSuccess, operationOf(ev))
		}
		requests = append(requests, model.EtcdRequest{Type: model.Txn, Txn: txn})
	}
	return requests
}

func operationOf(ev *clientv3.Event) model.EtcdOperation {
	key := string(ev.Kv.Key)
	if ev.Type == mvccpb.Event_DELETE {
		return model.EtcdOperation{Type: model.DeleteOperation, Delete: model.DeleteOptions{Key: key}}
	}
	put := model.PutOptions{Key: key, Value: model.ToValueOrHash(string(ev.Kv.Value)), LeaseID: ev.Kv.Lease}
	return model.EtcdOperation{Type: model.PutOperation, Put: put}
}
