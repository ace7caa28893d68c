package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"syscall"

	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file lets a node start from the tree that it has, in its journal or in its memory, so that
// it fetches only the changes that it has missed. Package snapshot decides whether that tree is an
// earlier state of the cluster's.

// ownTree is the tree that a node has before it fetches that of its cluster. The zero ownTree is
// that of a node without one.
type ownTree struct {
	st       *store.Store // nil if the node has no tree, or has given it up
	release  func()       // drops all other references to st
	findings *Findings    // the seeker's findings; not nil if st is set
	dispute  *dispute     // the nodes whose trees differ from st; not nil if st is set
	disk     journal.Disk // the file system that holds the journal
	yields   bool         // if another node's tree differs, take it and give up st
}

// giveUp logs why the node copies all files, and frees the memory of its own tree for them. After
// an error the node keeps that tree, and must not copy another one.
func (own *ownTree) giveUp(cfg *Config, why string) error {
	if err := own.markIfDisputed(cfg); err != nil || own.st == nil {
		return err
	}
	logWholeCopy(cfg.Log, why)
	own.st = nil
	own.release()
	return nil
}

// markIfDisputed marks the journal if this node's tree differs from another node's. The journal's writer
// then saves the tree, which may be the last correct copy. Findings.WrongUpTo has the same effect, but
// does not survive a restart.
func (own *ownTree) markIfDisputed(cfg *Config) error {
	if cfg.Recover == "" || own.dispute == nil || !own.dispute.isOpen() {
		return nil
	}
	switch err := own.disk.MarkDisputed(cfg.Recover); {
	case errors.Is(err, syscall.EROFS), errors.Is(err, fs.ErrPermission): // a node can run without write access
		cfg.Log.Warn("may not note that its tree differs; do not restart it before its journal has saved that tree",
			"err", err)
	case err != nil:
		return fmt.Errorf("its disk: cannot note that its tree differs: %w", err)
	}
	return nil
}

func logWholeCopy(log *slog.Logger, why string) { log.Info("copies the whole tree", "why", why) }

// attach gets the cluster's tree from one of the nodes at addrs. If the tree of one differs from
// this node's, it asks the others, and fails until one agrees or the dispute is lost.
func (own *ownTree) attach(
	ctx context.Context, cfg *Config, me *handshake.Identity, addrs []string,
) (*snapshot.State, error) {
	if unasked := slices.DeleteFunc(slices.Clone(addrs), own.dispute.has); len(unasked) > 0 {
		s, err := attachOnce(ctx, cfg, me, unasked, own)
		if err == nil || !own.dispute.isOpen() {
			return s, err
		}
	}
	if !own.dispute.isLost(me.Times.Longest()) {
		return nil, &waitError{proto.ReasonStarting,
			"its tree differs from that of " + strings.Join(own.dispute.against, ", ") + ", so it asks the other members"}
	}
	own.yields = true
	return attachOnce(ctx, cfg, me, addrs, own)
}

// fetch calls fetchFrom to get the tree of the node at addr. It passes this node's tree as the base, so
// that only the later changes have to be sent. It calls fetchFrom again, for all files, in two cases:
//   - The changes give a wrong result, and own.yields is set.
//   - The attempt failed, and had to undo revisions that a recovery has dropped. For a large tree, the
//     undoing can outlast the sender's timeout in every attempt.
func (own *ownTree) fetch(
	cfg *Config, addr string, fetchFrom func(base *store.Store, build snapshot.Builder) error,
) error {
	var undoes, isWhole bool
	var rev int64
	build := func(t *snapshot.Tree) (*store.Store, error) {
		isWhole, rev = t.IsWhole(), t.Applied
		if !isWhole {
			undoes = t.Undoes(own.st)
			return t.Replay(cfg.Limits, own.st)
		}
		if err := own.giveUp(cfg, t.WhyWhole()); err != nil {
			return nil, err
		}
		return store.Restore(cfg.Limits, t.Applied, t.Rev, t.Files())
	}
	fetchWhole := func(why error) error {
		if err := own.giveUp(cfg, why.Error()); err != nil {
			return err
		}
		return fetchFrom(nil, build)
	}

	err := fetchFrom(own.st, build)
	switch {
	case errors.Is(err, snapshot.ErrWrongBase):
		if !own.dispute.has(addr) {
			cfg.Log.Warn("the journal differs from the tree of another node", "addr", addr, "err", err)
		}
		own.dispute.note(addr, rev, own.st.View())
		if own.yields {
			err = fetchWhole(snapshot.ErrWrongBase)
		}
	case err != nil && undoes:
		err = fetchWhole(err)
	}
	if err == nil && isWhole {
		own.noteReplaced(cfg.Log)
	}
	return err
}

// noteReplaced is called after a full copy has replaced this node's tree. If the old tree was found to
// differ from other nodes' trees, it logs that, and records it in own.findings.
func (own *ownTree) noteReplaced(log *slog.Logger) {
	d := own.dispute
	if d == nil || !d.isOpen() {
		return
	}
	own.findings.WrongUpTo = max(own.findings.WrongUpTo, d.upTo)
	if d.isOutvoted() {
		log.Warn("the journal differs from the cluster; check the disk and the memory", "against", d.against)
		return
	}
	own.findings.Unconfirmed = true
	log.Error("gave up a differing tree that may have been the right one", "against", d.against)
}

// ownTree returns the tree that this node offers, if it has read one.
func (s *seeker) ownTree(ctx context.Context) *ownTree {
	own := &ownTree{release: s.releaseOffer, findings: &s.findings, dispute: &s.dispute, disk: journal.DiskOf(ctx)}
	if o := s.reader.current; o != nil {
		own.st = o.tree
	}
	return own
}

// errSendersBehind makes a node ask again, because all nodes that could send it a tree are behind its
// journal.
var errSendersBehind = &waitError{proto.ReasonStarting, "the other nodes have not reached the end of its journal"}

// withoutLaggards returns addrs without the nodes of the same cluster whose replies show that they are
// behind this node's tree. That can happen within a round trip after this node has stopped. Such a node
// would send all files, and they would never be compared with this node's tree.
func (own *ownTree) withoutLaggards(addrs []string, round []seedReply) []string {
	if own.st == nil {
		return addrs
	}
	v := own.st.View()
	return slices.DeleteFunc(slices.Clone(addrs), func(addr string) bool {
		return slices.ContainsFunc(round, func(w seedReply) bool {
			return w.Addr == addr && w.Tree == recovery.ClusterOf(v) && w.Offer.GetFirstKept() > 0 && w.Offer.Highest < v.Rev()
		})
	})
}

// undoLostFounding rolls this node's tree back to the state before a recovery, if the tree belongs to a
// recovered cluster without a founding record, and no node in a round has that cluster. This happens
// when two nodes each found a cluster. The winner's history lacks the loser's revisions, so the loser
// would copy all files, and lose its own history. Only the base of the request changes, and the offer
// stays as it is.
func (own *ownTree) undoLostFounding(cfg *Config, round []seedReply) {
	if own.st == nil {
		return
	}
	c := lineage.Of(own.st.View())
	if !c.Unrecorded || slices.ContainsFunc(round, func(w seedReply) bool { return w.Tree == c.ID }) {
		return
	}
	r, err := own.st.Replay(cfg.Limits)
	if err == nil {
		err = r.GoBack(c.FromRev)
	}
	var before *store.Store
	if err == nil {
		before, err = r.Store(c.FromRev, c.FromRev)
	}
	if err != nil { // the history does not reach back to c.FromRev
		cfg.Log.Debug("cannot undo a founding that has failed", "err", err)
		return
	}
	own.st = before
}

// prepareOwnTree reads the journal, unless the nodes at addrs have said in a round that their histories
// do not reach back to it. Then reading would only delay the copy. It returns addrs reordered, so that
// the nodes with enough history come first.
func (s *seeker) prepareOwnTree(ctx context.Context, addrs []string, round []seedReply) []string {
	rev := s.reader.lastRev(ctx)
	if rev == 0 {
		s.reader.holdBack()
		return addrs
	}

	addrs, useful := historiesFirst(addrs, round, rev)
	switch {
	case s.reader.current != nil: // already read; if it is of no use, the sender will say why
	case !useful:
		s.reader.holdBack()
		logWholeCopy(s.cfg.Log, "no node has the changes since the end of the journal, or can send them")
	default:
		s.logWait(health.ForOthers(readsJournal))
		if err := s.reader.await(ctx); err == nil {
			s.logShortHistory(s.reader.current)
		} else if ctx.Err() == nil {
			logWholeCopy(s.cfg.Log, err.Error())
		}
	}
	return addrs
}

// historiesFirst reorders addrs so that the nodes whose histories reach back to rev come first,
// according to their replies. useful reports whether there is any such node.
func historiesFirst(addrs []string, round []seedReply, rev int64) (sorted []string, useful bool) {
	var others []string
	for _, addr := range addrs {
		if slices.ContainsFunc(round, func(w seedReply) bool {
			first := w.Offer.GetFirstKept()
			return w.Addr == addr && 0 < first && first <= rev
		}) {
			sorted = append(sorted, addr)
		} else {
			others = append(others, addr)
		}
	}
	return append(sorted, others...), sorted != nil
}
