package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/store"
)

const (
	commitsAtOnce = 8                      // the most concurrent transactions while keys are copied
	bytesAtOnce   = 4 << 20                // the most bytes in concurrent transactions together
	retryPause    = 200 * time.Millisecond // the delay before a retry after a temporary error
	reportEvery   = 5 * time.Second
)

// ErrUnfit means that some keys or values of the source are too large for the cluster. checkKeys prints
// all such keys. While the import follows etcd, the error names the key instead.
var ErrUnfit = errors.New("the import has stopped, because some keys or values are too large")

// survey counts the keys of the source, and the space that they need.
type survey struct {
	keys, unfit, leased int
	bytes               int64 // the space that the keys will take in the cluster
}

// checkSource returns the latest revision of the source. It returns an error if the cluster cannot
// store all keys.
func (im *importer) checkSource(ctx context.Context) (rev int64, s survey, err error) {
	if rev, err = im.source.revision(ctx); err == nil {
		s, err = im.checkKeys(ctx, rev)
	}
	return rev, s, err
}

// checkKeys counts the source's keys at revision rev, and prints each key that the cluster cannot store.
// It returns an error if there is such a key, or too little room.
func (im *importer) checkKeys(ctx context.Context, rev int64) (s survey, err error) {
	for kv, err := range im.source.keys(ctx, rev) {
		if err != nil {
			return s, err
		}
		s.keys++
		s.bytes += int64(store.EntryWeight + len(im.Dir.Path(string(kv.Key))) + len(kv.Value))
		if kv.Lease != 0 {
			s.leased++
		}
		if reason := unfitReason(im.Dir, string(kv.Key), kv.Value); reason != "" {
			s.unfit++
			if _, err := fmt.Fprintf(im.out, "does not fit: %.200q: %s\n", kv.Key, reason); err != nil {
				return s, err
			}
		}
	}

	if s.unfit > 0 {
		return s, fmt.Errorf("%w: %d of %s", ErrUnfit, s.unfit, cli.Plural(s.keys, "key", "keys"))
	}
	return s, im.checkRoom(ctx, s)
}

// checkRoom returns an error if the source's keys exceed the room left under the tree's size limit. It
// checks nothing if the directory already has keys, since the import replaces those.
func (im *importer) checkRoom(ctx context.Context, s survey) error {
	if n, err := im.countKeys(ctx); err != nil || n > 0 {
		return err
	}
	node, err := im.Client.Status(ctx)
	if err != nil {
		return err
	}

	if left := node.MaxBytes - node.Bytes; node.MaxBytes >= 0 && s.bytes > left {
		return fmt.Errorf("no key was written: %s need %d bytes of the tree, which has room for %d (doozerd -max-bytes)",
			cli.Plural(s.keys, "key", "keys"), s.bytes, left)
	}
	return nil
}

// countKeys returns the number of keys in the cluster.
func (im *importer) countKeys(ctx context.Context) (int64, error) {
	_, n, err := im.Latest(ctx).Read(keyspace.Range{}, keyspace.Part{NoKeys: true})
	return n, err
}

// changesTo yields the changes that make the cluster's keys equal to the source's keys at revision rev.
func (im *importer) changesTo(ctx context.Context, rev int64) iter.Seq2[keyChange, error] {
	return differences(im.source.keys(ctx, rev), im.Latest(ctx).All())
}

// copyAll makes the cluster's keys equal to the source's keys at the source's current revision. An
// interrupted copy resumes with its original revision instead, unless etcd has compacted that revision.
// copyAll returns how many keys it had to change.
func (im *importer) copyAll(ctx context.Context) (changed int64, s survey, err error) {
	rev := im.state.Target
	if rev > 0 {
		s, err = im.checkKeys(ctx, rev)
	}
	if rev == 0 || errors.Is(err, rpctypes.ErrCompacted) {
		rev, s, err = im.checkSource(ctx)
	}
	if err != nil {
		return 0, s, err
	}

	if changed, err = im.write(ctx, rev, im.changesTo(ctx, rev)); err == nil {
		im.log.Info("the import has copied all keys", "keys", s.keys, "changed", changed, "revision", rev)
	}
	return changed, s, err
}

// valueBytes returns the total size of the new values in changes. Keys do not count.
func (im *importer) valueBytes(changes []keyChange) int64 {
	var size txnSize
	for _, c := range changes {
		size = size.plus(c, im.Dir)
	}
	return int64(size.bytes)
}

// write applies changes, which bring the cluster to the source's revision rev, and records rev in the
// import's state. The changes are atomic if they fit into one transaction. It returns their number.
func (im *importer) write(ctx context.Context, rev int64, changes iter.Seq2[keyChange, error]) (int64, error) {
	var written atomic.Int64
	// last is the most recent batch. It is held back, so that the final batch commits together with the
	// new import state.
	var last []keyChange
	reported := time.Now()
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(commitsAtOnce)
	open := semaphore.NewWeighted(bytesAtOnce)
	for part, err := range inTransactions(im.Dir, changes) {
		if err == nil && last != nil && im.state.Target != rev {
			next := im.state
			next.Copying, next.Target = true, rev
			err = im.commit(ctx, next)
		}
		if err != nil || groupCtx.Err() != nil {
			return 0, cmp.Or(err, group.Wait(), ctx.Err())
		}

		if before := last; before != nil {
			group.Go(func() error {
				size := min(im.valueBytes(before), bytesAtOnce)
				if err := open.Acquire(groupCtx, size); err != nil {
					return err
				}
				defer open.Release(size)
				defer written.Add(int64(len(before)))
				return im.writePart(groupCtx, before)
			})
		}

		last = part
		if time.Since(reported) > reportEvery {
			reported = time.Now()
			im.log.Info("the import copies", "keys", written.Load())
		}
	}
	if err := group.Wait(); err != nil {
		return 0, err
	}

	next := im.state
	next.Revision, next.Copying, next.Target = rev, false, 0
	return written.Load() + int64(len(last)), im.commit(ctx, next, last...)
}

// writePart writes changes in one transaction, without updating the import's state. The transaction can
// be repeated, because only the import writes these keys.
func (im *importer) writePart(ctx context.Context, changes []keyChange) error {
	t := new(client.Txn).Check(im.Dir.ImportState(), im.stateRev)
	addChanges(im.Dir, t, changes)
	for {
		_, err := im.Client.Commit(keyspace.WithEtcdLocks(ctx), t)
		if errors.Is(err, client.ErrRevMismatch) {
			return ErrTakenOver
		}
		if !keyspace.IsTemporary(err) || !wait.Sleep(ctx, retryPause) {
			return err
		}
	}
}

// finishImport repeats the comparison until it finds no difference, the source has not changed
// since, and no lease has ended there whose keys are still to be deleted. Then it copies the
// leases, and ends the import.
func (im *importer) finishImport(ctx context.Context) error {
	for {
		changed, s, err := im.copyAll(ctx)
		if err != nil {
			return err
		}

		ttls, err := im.source.leases(ctx)
		if err != nil {
			return err
		}

		// Read the revision after the leases, so that it reflects the keys deleted with any lease that has
		// just ended.
		rev, err := im.source.revision(ctx)
		if err != nil {
			return err
		}

		behind, hasEnded := rev-im.state.Revision, slices.Contains(slices.Collect(maps.Values(ttls)), 0)
		if changed == 0 && behind == 0 && !hasEnded {
			return im.end(ctx, s, ttls)
		}
		if behind != 0 {
			im.log.Warn("programs still write to etcd: stop them, or let them use doozer-etcd", "behind", behind)
		}
		if (behind != 0 || hasEnded) && !wait.Sleep(ctx, finishPause) {
			return ctx.Err()
		}
	}
}

// end finishes the import: it attaches the keys to their leases, and lets clients write. It also
// compacts all earlier revisions. So a program that resumes a watch from one of etcd's revisions, and
// may have missed deletions, has to read all keys again.
func (im *importer) end(ctx context.Context, s survey, ttls map[int64]int64) error {
	left, err := im.source.accounts(ctx)
	if err != nil {
		return err
	}
	if err := im.copyLeases(ctx, ttls); err != nil {
		return err
	}
	now, err := im.Latest(ctx).State()
	if err != nil {
		return err
	}

	if _, err := im.Compact(ctx, now.Changed); err != nil {
		return err
	}
	if err := im.Client.Del(ctx, im.Dir.ImportState(), im.stateRev); err != nil {
		return err
	}

	equal := "both sides are equal"
	if left.warning() != "" {
		equal = "the keys are copied, but no users or roles"
	}
	return im.printResult(left, fmt.Sprintf("%s: %s, %s, revision %d. doozer-etcd now accepts writes",
		equal, cli.Plural(s.keys, "key", "keys"), cli.Plural(len(ttls), "lease", "leases"), im.state.Revision))
}

// copyLeases creates the source's leases with their IDs and full TTLs, and attaches the keys to them.
// Before this step no imported key has a lease: etcd expires the leases, and the import copies the
// resulting deletions.
func (im *importer) copyLeases(ctx context.Context, ttls map[int64]int64) error {
	for id, ttl := range ttls {
		if err := im.grant(ctx, id, ttl); err != nil {
			return fmt.Errorf("create lease %x: %w", id, err)
		}
	}

	var puts []*pb.RequestOp
	for kv, err := range im.source.keys(ctx, im.state.Revision) {
		if err != nil {
			return err
		}
		if ttls[kv.Lease] != 0 {
			put := &pb.PutRequest{Key: kv.Key, Lease: kv.Lease, IgnoreValue: true}
			puts = append(puts, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
	}

	for part := range slices.Chunk(puts, leasedAtOnce) {
		if _, err := im.Execute(ctx, &pb.TxnRequest{Success: part}); err != nil {
			return fmt.Errorf("attach keys to their leases: %w", err)
		}
	}
	return nil
}

const (
	finishPause  = time.Second // the delay before -finish compares the keys again
	leasedAtOnce = 25          // how many keys one transaction attaches to their leases
)

// grant creates a lease. If an earlier attempt has left a lease with that ID, grant revokes it first.
func (im *importer) grant(ctx context.Context, id, ttl int64) error {
	leases, q := &keyspace.LeaseServer{Store: im.Store}, &pb.LeaseGrantRequest{ID: id, TTL: ttl}
	_, err := leases.LeaseGrant(ctx, q)
	if errors.Is(err, rpctypes.ErrGRPCLeaseExist) {
		if _, err := leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: id}); err != nil {
			return err
		}
		_, err = leases.LeaseGrant(ctx, q)
	}
	return err
}
