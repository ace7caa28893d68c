package keyspace

import (
	"context"
	"errors"
	"iter"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
	"github.com/ha/doozer/internal/ctl"
)

// Store reads and writes the etcd keys in one directory of a cluster.
type Store struct {
	Client  *client.Client
	Dir     Dir
	cluster *clusterID // nil until Open
	times   *Timeline  // set in the Stores of Services
	// imports mirrors the file that exists while an import is in progress. It is nil in the importer's
	// own Store.
	imports *client.Mirror

	hasRules bool // Client is a restricted user, so some keys may be hidden
	// isMarked is set once the deletion mark is known to exist: the file whose revision is that of the
	// latest deletion in Dir.
	isMarked  atomic.Bool
	deletions deletions

	// pastFrom and pastTo are the latest Compact and the latest change of a key, as View.Past last saw them.
	pastFrom, pastTo atomic.Int64
}

// Open calls MarkDeletions. Until ctx ends, it then tracks the cluster's ID, and whether an import is in
// progress.
func (s *Store) Open(ctx context.Context) (err error) {
	if err := s.MarkDeletions(ctx); err != nil {
		return err
	}
	if s.cluster == nil { // Open is repeated after an error
		if s.cluster, err = followClusterID(ctx, s.Client); err != nil {
			return err
		}
	}
	if s.imports, err = s.Client.OneFile().Mirror(ctx, s.Dir.ImportState()); err == nil {
		context.AfterFunc(ctx, s.imports.Close)
	}
	return err
}

// MarkDeletions creates the deletion mark, unless it exists. The cluster rewrites that file with each
// deletion of a key. Without the mark, a node forgets a deletion once it has left the history, and
// watches would miss it.
//
// A permission error is ignored, and the next call tries again: nodes refuse the creation to read-only
// clients.
func (s *Store) MarkDeletions(ctx context.Context) error {
	if s.isMarked.Load() {
		return nil
	}
	_, rev, err := s.Client.Get(ctx, ctl.DeletionMark(string(s.Dir)))
	// Also try after a permission error: a restricted user may create the file that marks the latest
	// deletion, but not read it.
	if (err == nil && rev == client.Missing) || errors.Is(err, client.ErrPermission) {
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

// createMark creates the deletion mark, the file whose revision is that of the latest deletion of a key.
// If the directory shows any trace of keys, the creation itself counts as a deletion, which stands in
// for all unrecorded earlier deletions.
func (s *Store) createMark(ctx context.Context) error {
	_, rev, err := s.Client.Stat(ctx, string(s.Dir))
	if err != nil {
		return err
	}
	is, err := s.Latest(ctx).State() // State also reflects keys that are hidden from the user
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

// ErrImporting refuses a write during an import. Its code, Unavailable, makes clients retry.
var ErrImporting = status.Error(
	codes.Unavailable,
	`an import from etcd is in progress: writes are possible after "doozer-etcd import -finish"`,
)

// WithEtcdLocks returns the context for a write of keys or leases. In etcd, a lock passes on as soon as its key is
// deleted or its lease is revoked, so the node must not wait for the holder to stop.
func WithEtcdLocks(ctx context.Context) context.Context {
	return client.WithHolder(ctx, client.HolderStopped)
}

// commit commits the change of a client, unless an import is in progress, which would overwrite it.
func (s *Store) commit(ctx context.Context, t *client.Txn) (rev int64, err error) {
	if s.isImporting() {
		return 0, ErrImporting
	}
	return s.Client.Commit(WithEtcdLocks(ctx), t)
}

// commitDeletion is commit, and also returns how many keys were deleted, or 0 if the node does not tell.
func (s *Store) commitDeletion(ctx context.Context, t *client.Txn) (rev int64, deleted int, err error) {
	if s.isImporting() {
		return 0, 0, ErrImporting
	}
	return s.Client.CommitAndCount(WithEtcdLocks(ctx), t)
}

func (s *Store) isImporting() bool { return s.imports != nil && s.imports.View().Len() > 0 }

// MemberID is the ID of the single etcd member that clients see. All gateways report the same ID, so
// that clients can switch between them.
const MemberID = 1

// Doozer has no Raft terms. But Patroni takes a term below the highest that it has seen as the sign of a
// stale member, and asks another endpoint. So an answer that may be stale has a lower term than all others.
// currentTerm must be the same in all releases: Patroni would refuse gateways with a lower one until it
// restarts. etcd's Go client and Kubernetes ignore the term, and etcdctl only prints it.
const (
	currentTerm = 1
	staleTerm   = 0
)

// Header returns the header of an answer.
func (s *Store) Header(rev int64) *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: s.cluster.get(), MemberId: MemberID, RaftTerm: currentTerm, Revision: rev}
}

// View reads the keys at one fixed revision. If the revision is not set yet, the first read pins the
// view to the latest revision.
type View struct {
	*Store
	ctx  context.Context
	Is   client.State        // the view's revision; Is.Rev is 0 until it is pinned
	Opts []client.ReadOption // the options for the next read

	isLocal bool // the view shows one node's copy, which no quorum has confirmed

	// empty is set for a view of the revision NoChange, which has no keys. Clients get that revision from
	// a store that never had a key, but it does not exist in the nodes' history.
	empty bool

	ahead map[client.Read]*fetched // the results of readAhead
}

// Latest returns a view of the latest revision.
func (s *Store) Latest(ctx context.Context) *View { return &View{Store: s, ctx: ctx} }

// Local returns a view of the connected node's copy, which needs no quorum, and may lack the latest
// writes.
func (s *Store) Local(ctx context.Context) *View {
	return &View{Store: s, ctx: ctx, Opts: []client.ReadOption{client.Local()}, isLocal: true}
}

// Header returns the header of an answer that was read from this view.
func (v *View) Header(rev int64) *pb.ResponseHeader {
	header := v.Store.Header(rev)
	if v.isLocal && v.times.isStale(v.Is.Rev, time.Now()) {
		header.RaftTerm = staleTerm
	}
	return header
}

// asOf returns a view of a revision.
func (s *Store) asOf(ctx context.Context, rev int64) *View {
	v := s.Latest(ctx)
	v.Choose(client.State{Rev: rev})
	return v
}

// build builds the response of a call within the limit on memory: see reads.Build. Each attempt needs a new View, so
// that a call that waits keeps no keys.
func build[T any](ctx context.Context, attempt func() (T, error)) (T, error) {
	return reads.Build(ctx, reads.Of(ctx), attempt)
}

// Choose records the state that a read has returned. The first call pins the view to is.Rev. Pass
// is.Changed as 0 if the read was not of keys.
func (v *View) Choose(is client.State) {
	if v.Is.Rev == 0 {
		v.Is.Rev, v.Opts = is.Rev, []client.ReadOption{client.At(is.Rev)}
	}
	v.Is.Changed = max(v.Is.Changed, is.Changed)
}

// State returns the revision of the view, and that of the latest change of a key.
func (v *View) State() (client.State, error) {
	if v.Is.Changed == 0 {
		page, err := v.fetch(v.Dir.stateRead())
		if err != nil {
			return client.State{}, err
		}
		v.Choose(page.State)
	}
	return v.Is, nil
}

// stateRead returns the read that View.State makes.
func (d Dir) stateRead() client.Read {
	return client.Read{Search: client.Search{Glob: d.all(), NoFiles: true}}
}

// LatestHeader returns a header with the revision of the latest change of a key. The cluster's own
// revision is not used, since other files raise it too, and clients may expect that no later response
// has a lower revision.
func (s *Store) LatestHeader(ctx context.Context) (*pb.ResponseHeader, error) {
	is, err := s.Latest(ctx).State()
	return s.Header(is.Changed), err
}

// Part selects what a read of a range returns.
type Part struct {
	Limit    int64 // the maximum number of keys; 0 means all
	MaxBytes int   // stop after values of so many bytes; 0 means no limit
	last     bool  // read the end of the range; the result may then exceed Limit
	noValues bool
	NoKeys   bool // only count the keys
	isPiece  bool // the range is a single key, but is read as a range: a hidden key is no error
}

// within returns the same selection for a piece of a longer range.
func (p Part) within(piece Range) Part {
	p.isPiece = piece.IsSingle()
	return p
}

// isOfKey reports whether the read of r is that of one file.
func (p Part) isOfKey(r Range) bool { return r.IsSingle() && !p.isPiece }

// needsStart reports whether the read of r first has to find out where to begin: see readLast.
func (p Part) needsStart(r Range) bool { return p.last && p.Limit > 0 && !r.IsSingle() }

// of returns the selected part of sorted keys.
func (p Part) of(kvs []*mvccpb.KeyValue) []*mvccpb.KeyValue {
	switch n := int64(len(kvs)); {
	case p.NoKeys:
		return nil
	case p.Limit == 0 || n <= p.Limit:
		return kvs
	case p.last:
		return kvs[n-p.Limit:]
	}
	return kvs[:p.Limit]
}

// Read returns the part of a range that want selects, in key order, and the number of all keys in the
// range. It returns a single key even if want only asks for the number.
func (v *View) Read(r Range, want Part) (kvs []*mvccpb.KeyValue, count int64, err error) {
	if v.empty || v.Dir.isAlwaysEmpty(r) {
		_, err := v.State()
		return nil, 0, err
	}
	if want.needsStart(r) {
		return v.readLast(r, want)
	}

	page, err := v.fetch(v.keysRead(r, want))
	if err != nil {
		return nil, 0, err
	}
	v.Choose(page.State)
	kvs = v.Dir.keyValues(page.Files)
	if want.NoKeys || want.Limit > 0 {
		count = int64(page.Count)
	}
	return kvs, max(count, int64(len(kvs))), nil
}

// keysRead returns the read of a part of a range, from its start.
func (s *Store) keysRead(r Range, want Part) client.Read {
	if want.isOfKey(r) {
		return client.Read{Path: s.Dir.Path(r.From), NoValue: want.noValues || want.NoKeys}
	}
	search := s.searchOf(r)
	search.Limit, search.Count = int(want.Limit), want.NoKeys || want.Limit > 0
	search.Count = search.Count || want.noValues // so the client allocates a long list once
	search.NoValues, search.NoFiles, search.MaxBytes = want.noValues, want.NoKeys, want.MaxBytes
	return client.Read{Search: search}
}

// searchOf returns the search for the keys of a range. A node counts them quickly only if the user may
// read all names between the bounds, so a restricted user gets the tightest ones.
func (s *Store) searchOf(r Range) client.Search {
	files := s.Dir.files(r)
	if s.hasRules {
		files.To = s.Dir.tightEnd(r)
	}
	return client.Search{Glob: s.Dir.all(), From: files.From, To: files.To}
}

// fewKeys is a number of keys that is cheap to read in one request, even if fewer are needed.
const fewKeys = 100

// readLast returns at least the last want.Limit keys of a range. To avoid reading the earlier keys, it
// looks up a start key by its index in the directory. The index can be wrong if the directory changes
// meanwhile, or is partly hidden from the user. Then readLast reads the whole range.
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

// Past returns a view of an earlier revision. That is v itself if no key has changed since then:
// the nodes may not have the history of a quiet directory. Errors: ErrGRPCFutureRev,
// ErrGRPCCompacted.
func (v *View) Past(rev int64) (*View, error) {
	if v.Is.Changed == 0 {
		v.readAhead(v.visibleRead(compactedName), v.Dir.stateRead())
	}
	compacted, err := v.CompactedRev()
	if err != nil {
		return nil, err
	}

	is, err := v.State()
	if err != nil {
		return nil, err
	}
	v.pastFrom.Store(compacted)
	v.pastTo.Store(is.Changed)
	switch {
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

// pastFor is Past for a caller that will read a part of a range. If rev is known to be in the past, that read
// shares the round trip of the checks. A read of a future revision would wait instead of failing.
func (v *View) pastFor(rev int64, r Range, want Part) (*View, error) {
	plan := readPlan{view: v}
	if isLatest := len(v.Opts) == 0; isLatest && rev > NoChange && v.pastFrom.Load() <= rev && rev < v.pastTo.Load() {
		plan.add(r, want)
	}
	if len(plan.reads) == 0 {
		return v.Past(rev)
	}

	keys, keysThen := plan.reads[0], plan.reads[0]
	keysThen.At = rev
	v.readAhead(v.visibleRead(compactedName), v.Dir.stateRead(), keysThen)
	past, err := v.Past(rev)
	if err == nil && past != v {
		past.ahead = map[client.Read]*fetched{keys: v.ahead[keysThen]}
	}
	return past, err
}

// file reads any Doozer file by its path, at the view's revision.
func (v *View) file(path string) (client.File, error) {
	return v.findFile(client.Read{Path: path}, path)
}

// findFile returns the file at path from the result of a read. If that lacks it, its Rev is client.Missing.
func (v *View) findFile(rd client.Read, path string) (client.File, error) {
	page, err := v.fetch(rd)
	for _, f := range page.Files {
		if f.Path == path {
			return f, nil
		}
	}
	return client.File{}, err
}

// fileIfVisible reads a bookkeeping file in the directory of the keys. If the user's rules hide the
// file, it is reported as missing.
func (v *View) fileIfVisible(name string) (client.File, error) {
	return v.findFile(v.visibleRead(name), string(v.Dir)+"/"+name)
}

// visibleRead returns the read that fileIfVisible makes. For a restricted user, a plain read would put a
// refusal into the audit log, for a file that the client never requested.
func (s *Store) visibleRead(name string) client.Read {
	if !s.hasRules {
		return client.Read{Path: string(s.Dir) + "/" + name}
	}
	top, _, _ := strings.Cut(name, "/")
	return client.Read{Search: client.Search{Glob: string(s.Dir) + "/**", From: top, To: top + firstName}}
}

// CompactedRev returns the revision of the latest Compact, or 0. It also returns 0 if the user may not
// read the file with that revision, so such a user can read the nodes' whole history.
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

// revisionIn parses the value of the file compactedName. An empty value gives 0.
func revisionIn(text []byte) (int64, error) {
	if len(text) == 0 {
		return 0, nil
	}
	return strconv.ParseInt(string(text), 10, 64)
}

// Compact notes that revisions below rev are no longer needed. It returns the revision of the latest
// change of a key, and never compacts beyond that revision. Errors: ErrGRPCFutureRev, ErrGRPCCompacted.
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
			before-- // as in etcd, the first Compact may be at revision 0
		}

		// Never compact beyond the latest change of a key: clients read and watch from that revision, even
		// if the cluster has later revisions.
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
