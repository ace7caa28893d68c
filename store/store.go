package store

import (
	"cmp"
	"fmt"
	"sync"
	"sync/atomic"
)

// Config has the limits of a store. Zero values stand for the defaults.
type Config struct {
	// History is how many changes are kept for reads and watches; default 360000. Nops and deletions of
	// missing files use none of this limit. Neither do renewals of sessions, from RenewalsFormat on.
	History int
	// HistoryBytes limits the memory that the kept changes take in addition to the newest
	// tree. Most of it is replaced values. Default 256 MiB.
	HistoryBytes int64
	// MaxBytes limits the size of the newest tree (Sizes.Bytes); default NoBound. The store itself
	// rejects nothing, because all nodes must get the same result from the log. The node that
	// accepts a write calls Claims first.
	MaxBytes int64
}

const (
	defaultHistory      = 360_000   // the number of changes; beyond either limit the oldest are dropped
	defaultHistoryBytes = 256 << 20 // the memory for the kept changes
	maxHistory          = 1 << 30
)

// check returns the configuration with its defaults, or an error.
func (c Config) check() (Config, error) {
	c.History = cmp.Or(c.History, defaultHistory)
	c.HistoryBytes = cmp.Or(c.HistoryBytes, defaultHistoryBytes)
	c.MaxBytes = cmp.Or(c.MaxBytes, NoBound)
	switch {
	case c.History < 0 || c.History > maxHistory:
		return c, fmt.Errorf("%w: history of %d changes, want 1 to %d", ErrBadConfig, c.History, maxHistory)
	case c.HistoryBytes < 0:
		return c, fmt.Errorf("%w: history of %d bytes, want 1 or more", ErrBadConfig, c.HistoryBytes)
	case c.MaxBytes < 0:
		return c, fmt.Errorf("%w: a size limit of %d bytes for the tree, want 1 or more", ErrBadConfig, c.MaxBytes)
	}
	return c, nil
}

// Store is a tree, its history and its watches. Apply and Replace must be called on one goroutine.
// All other methods may be called from any.
type Store struct {
	cfg      Config
	maxBytes atomic.Int64 // the limit on the tree's size: Config.MaxBytes, until SetMaxBytes changes it
	room     atomic.Int64 // the tree size that the journals' disks have room for, or 0: see SetRoom
	now      atomic.Pointer[state]
	ids      *pathIDs // only the writer uses ids and batch
	batch    batch
	applying int64 // see Applying
	hold     hold
	watchers watchers
	waiters  waiters
	pages    listingCache
	counting sync.Mutex // held while the size of a directory is counted
}

// state is one published state of the store. It is immutable.
type state struct {
	tree    tree
	hist    history
	applied int64
	rev     int64 // the highest seqn up to applied that has a mutation

	outcomes outcomes
}

// New returns an empty store at revision 0. Error: ErrBadConfig.
func New(cfg Config) (*Store, error) { return NewAt(cfg, 0) }

// NewAt returns an empty store whose first revision is above first.
func NewAt(cfg Config, first int64) (*Store, error) {
	cfg, err := cfg.check()
	if err != nil {
		return nil, err
	}

	s := &Store{cfg: cfg, ids: new(pathIDs)}
	s.maxBytes.Store(cfg.MaxBytes)
	s.now.Store(&state{
		tree:    newTree(),
		hist:    history{founded: first, floor: first, last: first},
		applied: first,
		rev:     first,
	})
	return s, nil
}

// Entry is a mutation and its revision. The store keeps the mutation's bytes, so they must not be
// modified. The whole array behind the slice stays in use for as long as the change is kept.
type Entry struct {
	Seqn     int64
	Mutation []byte
}

// Apply applies entries, whose seqns must ascend from above the applied revision. Afterwards the applied
// revision is to. The seqns without an entry are nops, and cost nothing. All changes become visible at
// once. After that watches and waiters are notified.
//
// Apply appends the result of each entry to results: nil, or an error that is one of ErrRevMismatch,
// ErrIsDir, ErrNotDir, ErrBadPath, ErrValueTooLarge, ErrBadMutation, ErrBadStep, ErrTxnSteps,
// ErrTxnNames, and with an id ErrRepeated or ErrStaleStamp.
func (s *Store) Apply(entries []Entry, to int64, results []error) []error {
	old := s.now.Load()
	w := writer{tree: old.tree.beginEdit(), hist: old.hist, outcomes: old.outcomes, ids: s.ids, cfg: s.cfg}
	for _, e := range entries {
		s.applying = e.Seqn
		d := decodeMutation(e.Mutation)
		copyChanges(d.steps, len(e.Mutation))
		s.batch.ops = append(s.batch.ops, d)
	}
	s.applying = 0
	w.outcomes.warmIndex(entries)
	s.batch.warmCaches(&w.tree)

	applied, rev := old.applied, old.rev
	for i, e := range entries {
		s.applying = e.Seqn
		if e.Seqn <= applied || e.Seqn > to {
			panic(fmt.Sprintf("store: entry %d of a batch in (%d, %d]", e.Seqn, applied, to))
		}
		applied, rev = e.Seqn, e.Seqn
		if hasID(e.Mutation) {
			results = append(results, w.applyOnce(e.Seqn, decodeID(e.Mutation), s.batch.ops[i]))
		} else {
			results = append(results, w.applyMutation(e.Seqn, s.batch.ops[i]))
		}
	}

	s.applying = 0
	s.batch.reset()
	if to < applied {
		panic(fmt.Sprintf("store: revision %d applied after %d", to, applied))
	}

	w.headroom = s.hold.headroomFor(&old.hist, &w.hist)
	w.trimHistory(old.hist.next)
	w.hist.renewals.trim(s.cfg, old.hist.renewals.next())
	st := &state{tree: w.tree, hist: w.hist, applied: to, rev: rev, outcomes: w.outcomes}
	if st.tree.quotas.stale {
		s.readQuotas(st)
	}
	s.keepBases(st)

	s.now.Store(st)
	s.notifyWatches(st, &old.hist)
	s.watchers.offered.Store(to)
	s.wakeMatcher()
	s.waiters.wakeUpTo(to)
	return results
}

// Applying returns the seqn of the entry at which Apply has panicked, or 0 if the panic belongs to no
// single entry. Only the goroutine of Apply may call it.
func (s *Store) Applying() int64 { return s.applying }

// FirstKept returns the lowest revision that At can read. It is at least 1, and may rise at any
// time. Watches can begin at the revision after it, or at 1 if no change was dropped yet.
func (s *Store) FirstKept() int64 { return s.now.Load().firstKept() }

func (st *state) firstKept() int64 { return max(1, st.hist.floor) }

// Sizes is how much a store holds, with the limits.
type Sizes struct {
	Files   int // the number of files in the newest tree
	Watches int // the number of open watches

	// Bytes is the size of the newest tree: the sum of WeightOf for its files and directories. MaxBytes is
	// the limit.
	Bytes, MaxBytes int64

	Changes, MaxChanges           int   // the number of changes in the history, and the limit
	HistoryBytes, MaxHistoryBytes int64 // the history's memory beyond the newest tree, and the limit
}

// SetMaxBytes changes the limit on the size of the newest tree, which starts as Config.MaxBytes.
func (s *Store) SetMaxBytes(n int64) { s.maxBytes.Store(n) }

// SetRoom limits the newest tree to what the disks of the journals have room for, if that is less
// than MaxBytes. 0 ends this limit.
func (s *Store) SetRoom(n int64) { s.room.Store(n) }

// Limit returns the size of the newest tree above which writes are over quota. That is Sizes.MaxBytes,
// or the tree size given to SetRoom if that is less.
func (s *Store) Limit() int64 { return s.wholeQuota(s.now.Load()).Max }

// Sizes returns the current sizes. It is cheap.
func (s *Store) Sizes() Sizes {
	st := s.now.Load()
	return Sizes{
		Files: st.tree.files, Watches: int(s.watchers.count.Load()),
		Bytes: st.tree.bytes, MaxBytes: s.maxBytes.Load(),
		Changes: st.hist.events, MaxChanges: s.cfg.History,
		HistoryBytes: st.hist.bytes, MaxHistoryBytes: s.cfg.HistoryBytes,
	}
}
