package migrate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/store"
)

// gatherTime is how long the import waits for further changes from etcd after the first, to write them
// as one batch.
const gatherTime = time.Millisecond

// follow watches etcd, and copies its changes after im.state.Revision, until ctx ends or an error
// occurs.
func (im *importer) follow(ctx context.Context, e *RunningEtcd) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := e.Watch(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithRev(im.state.Revision+1))
	im.inStep = false
	for reported := (time.Time{}); ; {
		if time.Since(reported) >= reportEvery {
			if err := im.reportLag(ctx); err != nil {
				return err
			}
			reported = time.Now()
		}
		revs, err := nextRevisions(answers)
		for len(revs) > 0 {
			changes, n := foldRevisions(im.Dir, revs)
			if err := im.writeRevision(ctx, changes, revs[n-1].rev); err != nil {
				return err
			}
			revs = revs[n:]
		}
		if err != nil {
			return err
		}
	}
}

// nextRevisions waits up to reportEvery for changes from etcd. After the first change it collects
// further changes for gatherTime, so that they can be written together.
func nextRevisions(answers clientv3.WatchChan) (revs []etcdRevision, err error) {
	for late := time.After(reportEvery); ; {
		select {
		case a, open := <-answers:
			if !open {
				return revs, cli.ErrInterrupted
			}
			if err := a.Err(); err != nil {
				return revs, fmt.Errorf("watch etcd: %w", err)
			}
			if len(revs) == 0 {
				late = time.After(gatherTime)
			}
			revs = append(revs, revisionsOf(a.Events)...)
		case <-late:
			return revs, nil
		}
	}
}

// writeRevision writes the changes of one or more etcd transactions, up to etcd's revision rev. It
// returns ErrUnfit, and writes nothing, if the cluster cannot store one of the keys.
func (im *importer) writeRevision(ctx context.Context, changes []keyChange, rev int64) error {
	for _, c := range changes {
		if reason := unfitReason(im.Dir, c.key(), c.want.GetValue()); reason != "" {
			return fmt.Errorf("%w: %.200q at revision %d: %s", ErrUnfit, c.key(), rev, reason)
		}
	}
	_, err := im.write(ctx, rev, eachChange(changes))
	return err
}

func eachChange(changes []keyChange) iter.Seq2[keyChange, error] {
	return func(yield func(keyChange, error) bool) {
		for _, c := range changes {
			if !yield(c, nil) {
				return
			}
		}
	}
}

// reportLag logs how far the cluster is behind etcd. It returns ErrTakenOver if another import has
// begun, and ErrOther if another etcd answers.
func (im *importer) reportLag(ctx context.Context) error {
	if now, _, err := im.readState(ctx); err == nil && now.Importer != im.state.Importer {
		return ErrTakenOver
	}

	rev, err := im.source.revision(ctx)
	if err == nil {
		err = im.state.reachedBy(rev)
	}

	wasInStep := im.inStep
	im.inStep = err == nil && rev == im.state.Revision
	switch {
	case ctx.Err() != nil, errors.Is(err, ErrOther):
		return cmp.Or(ctx.Err(), err)
	case err != nil:
		im.log.Warn("the import has no answer from etcd", "err", err, "revision", im.state.Revision)
	case !im.inStep:
		im.log.Info("the import follows etcd", "behind", rev-im.state.Revision, "revision", im.state.Revision)
	case !wasInStep:
		im.log.Info("the import has all changes of etcd", "revision", im.state.Revision)
	}
	return nil
}

// keyChange is a key to write or to delete. want is the key in the source, or nil for a deletion. have
// is the key in the cluster, or nil if it is missing or was not read. At least one of the two is set.
type keyChange struct{ want, have *mvccpb.KeyValue }

func (c keyChange) key() string { return string(cmp.Or(c.want, c.have).Key) }

// txnSize measures changes against the limits of a transaction: steps, bytes of values, and path
// components (names).
type txnSize struct{ steps, bytes, names int }

// ownSteps is the number of steps that each transaction reserves to check and write the ImportState.
const ownSteps = 2

func (s txnSize) fits() bool {
	return s.steps+ownSteps <= client.MostSteps && s.bytes <= store.MaxValue-maxStateBytes &&
		s.names <= store.MaxTxnNames-maxStateNames
}

func (s txnSize) plus(c keyChange, dir keyspace.Dir) txnSize {
	return txnSize{s.steps + 1, s.bytes + len(c.want.GetValue()), s.names + strings.Count(dir.Path(c.key()), "/")}
}

// addChanges adds a put or a delete to t for each change.
func addChanges(d keyspace.Dir, t *client.Txn, changes []keyChange) {
	for _, c := range changes {
		if c.want == nil {
			t.Del(d.Path(c.key()), client.Clobber)
		} else {
			d.AddPut(t, c.key(), c.want.Value, 0)
		}
	}
}

// inTransactions groups changes, so that each group fits into a transaction.
func inTransactions(d keyspace.Dir, changes iter.Seq2[keyChange, error]) iter.Seq2[[]keyChange, error] {
	return func(yield func([]keyChange, error) bool) {
		var group []keyChange
		var size txnSize
		for c, err := range changes {
			if err != nil {
				yield(nil, err)
				return
			}
			if size = size.plus(c, d); len(group) > 0 && !size.fits() {
				if !yield(group, nil) {
					return
				}
				group, size = nil, txnSize{}.plus(c, d)
			}
			group = append(group, c)
		}
		if len(group) > 0 {
			yield(group, nil)
		}
	}
}

// foldRevisions merges the first n of revs into one list of changes, with only the last change of each
// key. n is the largest number that fits into one transaction, but at least 1.
func foldRevisions(d keyspace.Dir, revs []etcdRevision) (changes []keyChange, n int) {
	var size txnSize
	places := make(map[string]int) // maps a key to its index in changes
	for n < len(revs) {
		for _, c := range revs[n].changes {
			size = size.plus(c, d)
		}
		if n > 0 && !size.fits() {
			break
		}
		for _, c := range revs[n].changes {
			if i, ok := places[c.key()]; ok {
				changes[i] = c
				continue
			}
			places[c.key()] = len(changes)
			changes = append(changes, c)
		}
		n++
	}
	return changes, n
}

// differences yields the keys that are in only one of two sorted lists, or have different values. A key
// in have that has a lease also counts as different, since keys must have no lease during an import.
func differences(want, have iter.Seq2[*mvccpb.KeyValue, error]) iter.Seq2[keyChange, error] {
	return func(yield func(keyChange, error) bool) {
		nextWanted, stop := iter.Pull2(want)
		defer stop()
		nextPresent, stop := iter.Pull2(have)
		defer stop()

		w, wantErr, _ := nextWanted()
		h, haveErr, _ := nextPresent()
		for wantErr == nil && haveErr == nil && (w != nil || h != nil) {
			order := 0
			switch {
			case w == nil:
				order = 1
			case h == nil:
				order = -1
			default:
				order = bytes.Compare(w.Key, h.Key)
			}

			differ := order != 0 || !bytes.Equal(w.Value, h.Value) || h.Lease != 0
			var d keyChange
			if order <= 0 {
				d.want = w
				w, wantErr, _ = nextWanted()
			}
			if order >= 0 {
				d.have = h
				h, haveErr, _ = nextPresent()
			}
			if differ && !yield(d, nil) {
				return
			}
		}
		if err := cmp.Or(wantErr, haveErr); err != nil {
			yield(keyChange{}, err)
		}
	}
}

// missingIn yields the keys in the sequence "have" that the sequence "want" lacks, or holds with a
// different value.
func missingIn(want, have iter.Seq2[*mvccpb.KeyValue, error]) iter.Seq2[*mvccpb.KeyValue, error] {
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		for d, err := range differences(want, have) {
			same := d.want != nil && d.have != nil &&
				string(d.want.Value) == string(d.have.Value) // only the lease differs
			if (err != nil || d.have != nil && !same) && !yield(d.have, err) {
				return
			}
		}
	}
}

// unfitReason says why the cluster cannot store a key, or returns "".
func unfitReason(d keyspace.Dir, key string, value []byte) string {
	if err := store.CheckPath(keyspace.LinkOf(d.Path(key))); err != nil {
		return fmt.Sprintf("the key has %d bytes, which is too long: %v", len(key), err)
	}
	if len(value) > store.MaxValue-maxStateBytes {
		return fmt.Sprintf("the value has %d bytes, and may have %d", len(value), store.MaxValue-maxStateBytes)
	}
	return ""
}
