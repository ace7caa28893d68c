package main

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"iter"
	"strconv"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// keyStore reads the keys of a cluster.
type keyStore struct {
	client  *client.Client
	dir     keyDir
	cluster uint64         // its ID for etcd's clients
	imports *client.Mirror // of the file that exists while an import is in progress; nil for the import itself

	hasRules bool        // client is that of a user, so some keys may be hidden
	isMarked atomic.Bool // markDeletions has succeeded
}

// open prepares the cluster for keys, and reads what the store needs to know.
func (s *keyStore) open(ctx context.Context) error {
	if err := s.prepare(ctx); err != nil {
		return err
	}
	id, _, err := s.client.Get(ctx, ctl.ID)
	if err != nil {
		return err
	}
	h := fnv.New64a()
	h.Write(id)
	s.cluster = h.Sum64()
	s.imports, err = s.client.Mirror(ctx, s.dir.importState())
	return err
}

// prepare makes sure that the cluster notes when files are created. A cluster that was upgraded
// begins with that now, if all of its nodes can; otherwise the error names one that cannot. Files
// from before have no such notes, so they cannot be keys.
func (s *keyStore) prepare(ctx context.Context) error {
	text, _, err := s.client.Get(ctx, ctl.Format)
	if err != nil {
		return err
	}
	if now, _ := ctl.FormatNumbers(string(text)); now == 0 {
		if _, rev, err := s.client.Stat(ctx, string(s.dir)); err != nil {
			return err
		} else if rev != client.Missing {
			return fmt.Errorf("-dir %s: its files were written before all nodes had Doozer 1.0, so they cannot be keys: delete them, or use another directory",
				s.dir)
		}
		// The comparison always holds. The cluster begins with the first transaction that compares.
		_, err = s.client.Commit(
			ctx,
			new(client.Txn).Compare(ctl.Format, client.Revision, client.Equal|client.Greater, 0),
		)
		if err != nil {
			return fmt.Errorf("all nodes of the cluster need Doozer 1.0 or later: %w", err)
		}
	}

	return s.markDeletions(ctx)
}

// markDeletions makes the cluster keep the revision of the latest deletion of a key, unless it does
// already. Without it, a deletion that has left a node's history no longer counts as a change, and
// watches would miss it. Nodes up to 1.3.0 refuse that to a user with rules, and all nodes to a
// reader. The next call then tries again.
func (s *keyStore) markDeletions(ctx context.Context) error {
	if s.isMarked.Load() {
		return nil
	}
	_, rev, err := s.client.Get(ctx, ctl.DeletionMark(string(s.dir)))
	if (err == nil && rev == client.Missing) || errors.Is(err, client.ErrPermission) { // users may only create it
		err = s.createMark(ctx)
	}
	switch {
	case err == nil, errors.Is(err, client.ErrRevMismatch):
		s.isMarked.Store(true)
	case !errors.Is(err, client.ErrPermission):
		return err
	}
	return nil
}

// createMark creates the deletion mark. If the directory shows any trace of keys, that counts as a
// deletion, because it stands for all earlier ones.
func (s *keyStore) createMark(ctx context.Context) error {
	_, rev, err := s.client.Stat(ctx, string(s.dir))
	if err != nil {
		return err
	}
	is, err := s.latest(ctx).state() // it includes hidden keys
	if err != nil {
		return err
	}

	var value []byte
	if rev == client.Missing && is.Changed == noChange {
		value = []byte(ctl.NoDeletion) // so that the first revision is 1, as in an etcd without keys
	}
	_, err = s.client.Set(ctx, ctl.DeletionMark(string(s.dir)), client.Missing, value)
	return err
}

// errImporting has a code with which clients try again.
var errImporting = status.Error(
	codes.Unavailable,
	`keys are imported from an etcd: writes are possible after "doozer-etcd import -finish"`,
)

// commit commits the change of a client, unless an import is in progress, which would overwrite it.
func (s *keyStore) commit(ctx context.Context, t *client.Txn) (rev int64, err error) {
	if s.imports != nil && s.imports.View().Len() > 0 {
		return 0, errImporting
	}
	return s.client.Commit(ctx, t)
}

// memberID is that of the cluster's only member: all doozer-etcd say the same in their answers, so
// that clients can change between them.
const memberID = 1

// header returns the header of an answer.
func (s *keyStore) header(rev int64) *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: s.cluster, MemberId: memberID, RaftTerm: 1, Revision: rev}
}

// view is the keys as of one revision. The first read chooses the latest one, unless the view has
// one already.
type view struct {
	*keyStore
	ctx  context.Context
	is   client.State        // Rev 0: not chosen yet
	opts []client.ReadOption // of the next read

	// empty is set for the revision noChange. Clients have it from a store without keys, but it is
	// no revision in the history of the nodes.
	empty bool
}

// latest returns a view of the latest revision. With the option client.Local, it may lack the
// latest writes.
func (s *keyStore) latest(ctx context.Context, opts ...client.ReadOption) *view {
	return &view{keyStore: s, ctx: ctx, opts: opts}
}

// asOf returns a view of a revision.
func (s *keyStore) asOf(ctx context.Context, rev int64) *view {
	v := s.latest(ctx)
	v.choose(client.State{Rev: rev})
	return v
}

// choose notes the state that a read has found. The first one chooses the revision. Changed is 0 if
// the read was not about keys.
func (v *view) choose(is client.State) {
	if v.is.Rev == 0 {
		v.is.Rev, v.opts = is.Rev, []client.ReadOption{client.At(is.Rev)}
	}
	v.is.Changed = max(v.is.Changed, is.Changed)
}

// state returns the revision of the view, and that of the latest change of a key.
func (v *view) state() (client.State, error) {
	if v.is.Changed == 0 {
		page, err := v.client.Search(v.ctx, client.Search{Glob: v.dir.all(), NoFiles: true}, v.opts...)
		if err != nil {
			return client.State{}, err
		}
		v.choose(page.State)
	}
	return v.is, nil
}

// latestHeader returns a header with the revision of the latest change of a key. The cluster also
// uses revisions for other files, and clients may take the highest one that they have seen for a
// lower bound of later answers.
func (s *keyStore) latestHeader(ctx context.Context) (*pb.ResponseHeader, error) {
	is, err := s.latest(ctx).state()
	return s.header(is.Changed), err
}

// part selects what a read of a range returns.
type part struct {
	limit    int64 // of the keys; 0: all
	last     bool  // return the last keys, and not the first ones. There can be more than limit says
	noValues bool
	noKeys   bool // only their number
}

// read returns the keys of a range in their order, and the number of all keys in the range.
func (v *view) read(r keyRange, want part) (kvs []*mvccpb.KeyValue, count int64, err error) {
	if v.empty || v.dir.isAlwaysEmpty(r) {
		_, err := v.state()
		return nil, 0, err
	}
	if r.isSingle() {
		kv, err := v.get(r.from)
		if kv == nil || err != nil {
			return nil, 0, err
		}
		return []*mvccpb.KeyValue{kv}, 1, nil
	}
	if want.last && want.limit > 0 {
		return v.readLast(r, want)
	}

	files := v.dir.files(r)
	page, err := v.client.Search(v.ctx, client.Search{
		Glob: v.dir.all(), From: files.From, To: files.To, Limit: int(want.limit),
		Count: want.noKeys || want.limit > 0, NoValues: want.noValues, NoFiles: want.noKeys,
	}, v.opts...)
	if err != nil {
		return nil, 0, err
	}

	v.choose(page.State)
	kvs = v.dir.keyValues(page.Files)
	return kvs, max(int64(page.Count), int64(len(kvs))), nil
}

// fewKeys are read at once where a part of them could do.
const fewKeys = 100

// readLast returns the last keys of a range. It finds their beginning by its position among all
// files of the directory, so the other keys cost little. If others change the directory meanwhile,
// or hide a part of it, the position can be wrong. Then it reads the whole range.
func (v *view) readLast(r keyRange, want part) (kvs []*mvccpb.KeyValue, count int64, err error) {
	want.last = false
	first := want
	first.limit = max(want.limit, fewKeys)
	if kvs, count, err = v.read(r, first); err != nil || int64(len(kvs)) == count {
		return kvs, count, err
	}

	before, err := v.client.Search(
		v.ctx,
		client.Search{Glob: v.dir.all(), To: v.dir.files(r).To, Count: true, NoFiles: true},
	)
	if err != nil {
		return nil, 0, err
	}

	start, err := v.client.Entry(v.ctx, string(v.dir), max(before.Count-int(want.limit)-fewKeys, 0))
	if err != nil && !errors.Is(err, client.ErrRange) && !errors.Is(err, client.ErrNoEnt) {
		return nil, 0, err
	}

	all := want
	all.limit = 0
	if from, ok := v.dir.key(string(v.dir) + "/" + start); ok && r.contains(from) {
		if kvs, _, err = v.read(keyRange{from: from, to: r.to}, all); err != nil || int64(len(kvs)) >= want.limit {
			return kvs, count, err
		}
	}

	kvs, _, err = v.read(r, all)
	return kvs, count, err
}

// all returns all keys in their order.
func (v *view) all() iter.Seq2[*mvccpb.KeyValue, error] {
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		if v.empty {
			return
		}
		for f, err := range v.client.Walk(v.ctx, v.dir.all(), v.opts...) {
			if err != nil {
				yield(nil, err)
				return
			}
			if kv, ok := v.dir.keyValue(&f); ok && !yield(kv, nil) {
				return
			}
		}
	}
}

// get returns a key, or nil if it does not exist.
func (v *view) get(key string) (*mvccpb.KeyValue, error) {
	f, at, err := v.client.GetFile(v.ctx, v.dir.path(key), v.opts...)
	if err != nil {
		return nil, err
	}
	v.choose(at)
	if f.Rev == client.Missing {
		return nil, nil
	}
	kv, _ := v.dir.keyValue(&f)
	return kv, nil
}

// past returns a view of an earlier revision. That is v itself if no key has changed since then:
// the nodes may not have the history of a quiet directory. Errors: ErrGRPCFutureRev,
// ErrGRPCCompacted.
func (v *view) past(rev int64) (*view, error) {
	compacted, err := v.compactedRev()
	if err != nil {
		return nil, err
	}

	is, err := v.state()
	switch {
	case err != nil:
		return nil, err
	case rev > is.Rev:
		return nil, rpctypes.ErrGRPCFutureRev
	case rev < compacted:
		return nil, rpctypes.ErrGRPCCompacted
	case rev >= is.Changed:
		return v, nil
	case rev == noChange:
		return &view{keyStore: v.keyStore, ctx: v.ctx, is: client.State{Rev: rev, Changed: rev}, empty: true}, nil
	}
	return v.asOf(v.ctx, rev), nil
}

// file returns a file that is no key.
func (v *view) file(path string) (client.File, error) {
	f, at, err := v.client.GetFile(v.ctx, path, v.opts...)
	if err == nil {
		v.choose(client.State{Rev: at.Rev})
	}
	return f, err
}

// compactedRev returns the revision of the latest Compact, or 0. Users who may not read it can read
// all revisions that the nodes have.
func (v *view) compactedRev() (int64, error) {
	f, err := v.file(v.dir.compacted())
	if errors.Is(err, client.ErrPermission) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return revisionIn(f.Value)
}

// revisionIn returns the revision in the file of a Compact, or 0 if there is none.
func revisionIn(text []byte) (int64, error) {
	if len(text) == 0 {
		return 0, nil
	}
	return strconv.ParseInt(string(text), 10, 64)
}

// compact notes that revisions below rev are no longer needed. It returns the revision of the
// latest change of a key. Errors: ErrGRPCFutureRev, ErrGRPCCompacted.
func (s *keyStore) compact(ctx context.Context, rev int64) (now int64, err error) {
	for {
		v := s.latest(ctx)
		is, err := v.state()
		if err != nil {
			return 0, err
		}

		f, err := v.file(s.dir.compacted())
		if err != nil {
			return 0, err
		}

		before, err := revisionIn(f.Value)
		if f.Rev == client.Missing {
			before-- // so that 0 is accepted once, as by etcd
		}

		// Clients read at the latest change, and watch from there, although the cluster has later
		// revisions.
		first := min(rev, is.Changed)
		switch {
		case err != nil:
			return 0, err
		case rev > is.Rev:
			return 0, rpctypes.ErrGRPCFutureRev
		case first <= before:
			return 0, rpctypes.ErrGRPCCompacted
		}

		_, err = s.client.Set(ctx, s.dir.compacted(), f.Rev, strconv.AppendInt(nil, first, 10))
		if !errors.Is(err, client.ErrRevMismatch) {
			return is.Changed, err
		}
	}
}
