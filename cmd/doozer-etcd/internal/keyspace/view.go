package keyspace

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"iter"
	"strconv"
	"strings"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// Store reads the keys of a cluster.
type Store struct {
	Client  *client.Client
	Dir     Dir
	cluster uint64         // its ID for etcd's clients
	imports *client.Mirror // of the file that exists while an import is in progress; nil for the import itself

	hasRules  bool        // client is that of a user, so some keys may be hidden
	isMarked  atomic.Bool // markDeletions has succeeded
	deletions deletions
}

// Open prepares the cluster for keys, and reads what the store needs to know.
func (s *Store) Open(ctx context.Context) error {
	if err := s.Prepare(ctx); err != nil {
		return err
	}
	id, _, err := s.Client.Get(ctx, ctl.ID)
	if err != nil {
		return err
	}
	h := fnv.New64a()
	h.Write(id)
	s.cluster = h.Sum64()
	s.imports, err = s.Client.Mirror(ctx, s.Dir.ImportState())
	return err
}

// Prepare makes sure that the cluster notes when files are created. A cluster that was upgraded
// begins with that now, if all of its nodes can; otherwise the error names one that cannot. Files
// from before have no such notes, so they cannot be keys.
func (s *Store) Prepare(ctx context.Context) error {
	text, _, err := s.Client.Get(ctx, ctl.Format)
	if err != nil {
		return err
	}
	if now, _ := ctl.FormatNumbers(string(text)); now == 0 {
		if _, rev, err := s.Client.Stat(ctx, string(s.Dir)); err != nil {
			return err
		} else if rev != client.Missing {
			return fmt.Errorf("-dir %s: its files were written before all nodes had Doozer 1.0, so they cannot be keys: delete them, or use another directory",
				s.Dir)
		}
		// The comparison always holds. The cluster begins with the first transaction that compares.
		_, err = s.Client.Commit(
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
func (s *Store) markDeletions(ctx context.Context) error {
	if s.isMarked.Load() {
		return nil
	}
	_, rev, err := s.Client.Get(ctx, ctl.DeletionMark(string(s.Dir)))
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
func (s *Store) createMark(ctx context.Context) error {
	_, rev, err := s.Client.Stat(ctx, string(s.Dir))
	if err != nil {
		return err
	}
	is, err := s.Latest(ctx).State() // it includes hidden keys
	if err != nil {
		return err
	}

	var value []byte
	if rev == client.Missing && is.Changed == NoChange {
		value = []byte(ctl.NoDeletion) // so that the first revision is 1, as in an etcd without keys
	}
	_, err = s.Client.Set(ctx, ctl.DeletionMark(string(s.Dir)), client.Missing, value)
	return err
}

// ErrImporting has a code with which clients try again.
var ErrImporting = status.Error(
	codes.Unavailable,
	`keys are imported from an etcd: writes are possible after "doozer-etcd import -finish"`,
)

// commit commits the change of a client, unless an import is in progress, which would overwrite it.
func (s *Store) commit(ctx context.Context, t *client.Txn) (rev int64, err error) {
	if s.imports != nil && s.imports.View().Len() > 0 {
		return 0, ErrImporting
	}
	return s.Client.Commit(ctx, t)
}

// MemberID is that of the cluster's only member: all doozer-etcd say the same in their answers, so
// that clients can change between them.
const MemberID = 1

// Header returns the header of an answer.
func (s *Store) Header(rev int64) *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: s.cluster, MemberId: MemberID, RaftTerm: 1, Revision: rev}
}

// View is the keys as of one revision. The first read chooses the latest one, unless the view has
// one already.
type View struct {
	*Store
	ctx  context.Context
	Is   client.State        // Rev 0: not chosen yet
	Opts []client.ReadOption // of the next read

	// empty is set for the revision NoChange. Clients have it from a store without keys, but it is
	// no revision in the history of the nodes.
	empty bool
}

// Latest returns a view of the latest revision. With the option client.Local, it may lack the
// latest writes.
func (s *Store) Latest(ctx context.Context, opts ...client.ReadOption) *View {
	return &View{Store: s, ctx: ctx, Opts: opts}
}

// asOf returns a view of a revision.
func (s *Store) asOf(ctx context.Context, rev int64) *View {
	v := s.Latest(ctx)
	v.Choose(client.State{Rev: rev})
	return v
}

// Choose notes the state that a read has found. The first one chooses the revision. Changed is 0 if
// the read was not about keys.
func (v *View) Choose(is client.State) {
	if v.Is.Rev == 0 {
		v.Is.Rev, v.Opts = is.Rev, []client.ReadOption{client.At(is.Rev)}
	}
	v.Is.Changed = max(v.Is.Changed, is.Changed)
}

// State returns the revision of the view, and that of the latest change of a key.
func (v *View) State() (client.State, error) {
	if v.Is.Changed == 0 {
		page, err := v.Client.Search(v.ctx, client.Search{Glob: v.Dir.all(), NoFiles: true}, v.Opts...)
		if err != nil {
			return client.State{}, err
		}
		v.Choose(page.State)
	}
	return v.Is, nil
}

// LatestHeader returns a header with the revision of the latest change of a key. The cluster also
// uses revisions for other files, and clients may take the highest one that they have seen for a
// lower bound of later answers.
func (s *Store) LatestHeader(ctx context.Context) (*pb.ResponseHeader, error) {
	is, err := s.Latest(ctx).State()
	return s.Header(is.Changed), err
}

// Part selects what a read of a range returns.
type Part struct {
	Limit    int64 // of the keys; 0: all
	last     bool  // return the last keys, and not the first ones. There can be more than limit says
	noValues bool
	NoKeys   bool // only their number
}

// Read returns the keys of a range in their order, and the number of all keys in the range.
func (v *View) Read(r Range, want Part) (kvs []*mvccpb.KeyValue, count int64, err error) {
	if v.empty || v.Dir.isAlwaysEmpty(r) {
		_, err := v.State()
		return nil, 0, err
	}
	if r.IsSingle() {
		kv, err := v.get(r.From)
		if kv == nil || err != nil {
			return nil, 0, err
		}
		return []*mvccpb.KeyValue{kv}, 1, nil
	}
	if want.last && want.Limit > 0 {
		return v.readLast(r, want)
	}

	files := v.Dir.files(r)
	page, err := v.Client.Search(v.ctx, client.Search{
		Glob: v.Dir.all(), From: files.From, To: files.To, Limit: int(want.Limit),
		Count: want.NoKeys || want.Limit > 0, NoValues: want.noValues, NoFiles: want.NoKeys,
	}, v.Opts...)
	if err != nil {
		return nil, 0, err
	}

	v.Choose(page.State)
	kvs = v.Dir.keyValues(page.Files)
	return kvs, max(int64(page.Count), int64(len(kvs))), nil
}

// fewKeys are read at once where a part of them could do.
const fewKeys = 100

// readLast returns the last keys of a range. It finds their beginning by its position among all
// files of the directory, so the other keys cost little. If others change the directory meanwhile,
// or hide a part of it, the position can be wrong. Then it reads the whole range.
func (v *View) readLast(r Range, want Part) (kvs []*mvccpb.KeyValue, count int64, err error) {
	want.last = false
	first := want
	first.Limit = max(want.Limit, fewKeys)
	if kvs, count, err = v.Read(r, first); err != nil || int64(len(kvs)) == count {
		return kvs, count, err
	}

	before, err := v.Client.Search(
		v.ctx,
		client.Search{Glob: v.Dir.all(), To: v.Dir.files(r).To, Count: true, NoFiles: true},
	)
	if err != nil {
		return nil, 0, err
	}

	start, err := v.Client.Entry(v.ctx, string(v.Dir), max(before.Count-int(want.Limit)-fewKeys, 0))
	if err != nil && !errors.Is(err, client.ErrRange) && !errors.Is(err, client.ErrNoEnt) {
		return nil, 0, err
	}

	all := want
	all.Limit = 0
	if from, ok := v.Dir.key(string(v.Dir) + "/" + start); ok && r.Contains(from) {
		if kvs, _, err = v.Read(Range{From: from, To: r.To}, all); err != nil || int64(len(kvs)) >= want.Limit {
			return kvs, count, err
		}
	}

	kvs, _, err = v.Read(r, all)
	return kvs, count, err
}

// All returns all keys in their order.
func (v *View) All() iter.Seq2[*mvccpb.KeyValue, error] {
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		if v.empty {
			return
		}
		for f, err := range v.Client.Walk(v.ctx, v.Dir.all(), v.Opts...) {
			if err != nil {
				yield(nil, err)
				return
			}
			if kv, ok := v.Dir.keyValue(&f); ok && !yield(kv, nil) {
				return
			}
		}
	}
}

// get returns a key, or nil if it does not exist.
func (v *View) get(key string) (*mvccpb.KeyValue, error) {
	f, at, err := v.Client.GetFile(v.ctx, v.Dir.Path(key), v.Opts...)
	if err != nil {
		return nil, err
	}
	v.Choose(at)
	if f.Rev == client.Missing {
		return nil, nil
	}
	kv, _ := v.Dir.keyValue(&f)
	return kv, nil
}

// Past returns a view of an earlier revision. That is v itself if no key has changed since then:
// the nodes may not have the history of a quiet directory. Errors: ErrGRPCFutureRev,
// ErrGRPCCompacted.
func (v *View) Past(rev int64) (*View, error) {
	compacted, err := v.CompactedRev()
	if err != nil {
		return nil, err
	}

	is, err := v.State()
	switch {
	case err != nil:
		return nil, err
	case rev > is.Rev:
		return nil, rpctypes.ErrGRPCFutureRev
	case rev < compacted:
		return nil, rpctypes.ErrGRPCCompacted
	case rev >= is.Changed:
		return v, nil
	case rev == NoChange:
		return &View{Store: v.Store, ctx: v.ctx, Is: client.State{Rev: rev, Changed: rev}, empty: true}, nil
	}
	return v.asOf(v.ctx, rev), nil
}

// file returns a file that is no key.
func (v *View) file(path string) (client.File, error) {
	f, at, err := v.Client.GetFile(v.ctx, path, v.Opts...)
	if err == nil {
		v.Choose(client.State{Rev: at.Rev})
	}
	return f, err
}

// fileIfVisible is file for a name next to the keys. A file that the user's rules hide is missing: a
// plain read would leave a refusal in the audit log, although the client has not asked for it.
func (v *View) fileIfVisible(name string) (client.File, error) {
	dir, path := string(v.Dir), string(v.Dir)+"/"+name
	if !v.hasRules {
		return v.file(path)
	}
	top, _, _ := strings.Cut(name, "/")
	page, err := v.Client.Search(v.ctx, client.Search{Glob: dir + "/**", From: top, To: top + firstName}, v.Opts...)
	if err != nil {
		return client.File{}, err
	}
	v.Choose(client.State{Rev: page.Rev})
	for _, f := range page.Files {
		if f.Path == path {
			return f, nil
		}
	}
	return client.File{}, nil
}

// CompactedRev returns the revision of the latest Compact, or 0. Users who may not read it can read
// all revisions that the nodes have.
func (v *View) CompactedRev() (int64, error) {
	f, err := v.fileIfVisible(compactedName)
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

// Compact notes that revisions below rev are no longer needed. It returns the revision of the
// latest change of a key. Errors: ErrGRPCFutureRev, ErrGRPCCompacted.
func (s *Store) Compact(ctx context.Context, rev int64) (now int64, err error) {
	for {
		v := s.Latest(ctx)
		is, err := v.State()
		if err != nil {
			return 0, err
		}

		f, err := v.file(s.Dir.compacted())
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

		_, err = s.Client.Set(ctx, s.Dir.compacted(), f.Rev, strconv.AppendInt(nil, first, 10))
		if !errors.Is(err, client.ErrRevMismatch) {
			return is.Changed, err
		}
	}
}
