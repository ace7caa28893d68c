package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
)

// This file keeps a started mirror current, and repairs it after each kind of failure.

// follow applies changes until the mirror has to end, and returns why. w is a watch of the changes after
// the current view. If w is nil, follow opens one.
func (m *Mirror) follow(ctx context.Context, w *Watch) error {
	for round := 0; ; round++ {
		begun := time.Now()
		err := m.applyChanges(ctx, w)
		if time.Since(begun) > retry.StableAfter {
			round = 0
		}
		if w, err = m.catchUp(ctx, err, round); err != nil {
			return err
		}
	}
}

// isFinal reports whether err ends the mirror. A program's mirror ends only by Close, or with its client.
// A mirror of the package itself leaves the retries to its owner.
func (m *Mirror) isFinal(ctx context.Context, err error) bool {
	return ctx.Err() != nil || m.client.isOver(err) || m.givesUp && hasGivenUp(err) || !m.heals && !isTooLate(err)
}

// isOver reports whether err means that the client will never have a connection again.
func (c *Client) isOver(err error) bool {
	return errors.Is(err, ErrClosed) || c.cfg.Pinned && errors.Is(err, ErrLost)
}

// hasGivenUp reports whether err means that no node was reached within Config.GiveUp. A refused handshake
// also matches ErrUnreachable, but at once.
func hasGivenUp(err error) bool {
	return errors.Is(err, ErrUnreachable) && !errors.Is(err, ErrPermission)
}

// catchUp makes the mirror current again after its watch has failed with err. It returns the next watch,
// or nil if that has yet to be opened. An error is final.
func (m *Mirror) catchUp(ctx context.Context, err error, round int) (w *Watch, _ error) {
	var mustRead, hasOtherRights bool
	for ; err != nil; round++ {
		if m.isFinal(ctx, err) {
			return nil, err
		}
		m.noteProblem(err)
		mustRead = mustRead || conn.IsAny(err, ErrTooLate, ErrPermission)
		if errors.Is(err, ErrRightsChanged) {
			// A mirror with a check may reject the new files, and then save no new copy. So it drops its copy
			// only if a file has disappeared: see readAgain.
			if hasOtherRights = true; m.check == nil {
				m.keeper.dropCopy()
			}
		}

		if !retry.Sleep(ctx, retry.Backoff(round, m.client.cfg.MaxBackoff)) {
			return nil, ctx.Err()
		}
		if mustRead {
			err = m.readAgain(ctx, hasOtherRights || errors.Is(err, ErrPermission))
		} else if w, err = m.acceptedWatchAfter(ctx, m.latest); err == nil {
			m.setBehind(nil)
		}
	}
	if m.isProblemLogged {
		m.isProblemLogged = false
		m.client.cfg.Log.Info(clientlog.MirrorHealed, "glob", m.glob)
	}
	return w, nil
}

// noteProblem makes err the mirror's problem. It warns once until the mirror is current again, unless a
// new read is all that the mirror needs.
func (m *Mirror) noteProblem(err error) {
	m.setBehind(err)
	if isTooLate(err) {
		m.client.cfg.Log.Info("a mirror begins anew", "glob", m.glob, "why", err)
	} else if !m.isProblemLogged {
		m.isProblemLogged = true
		m.mistakes.warn(clientlog.MirrorWaits, "glob", m.glob, "err", err)
	}
}

// readAgain replaces the mirror's view by a new read of all files.
func (m *Mirror) readAgain(ctx context.Context, hasOtherRights bool) error {
	begun, login := time.Now(), m.client.conns.Current().LatestLogin()
	view, err := m.readWholeView(ctx, m.ownFiles(), 0, isTransient)
	if err != nil {
		m.handleDenial(ctx, err, login)
		return err
	}
	if hasOtherRights && m.check != nil && m.losesShownFile(view) {
		m.keeper.dropCopyAt(begun)
	}
	m.offerView(ctx, view.asNextOf(m.latest))
	m.keeper.noteRead(view, begun)
	return nil
}

// handleDenial deletes the saved copy if a read has failed with ErrPermission. If a rule has caused that,
// it also hides the files. A refused login says nothing about the files, so they stay in memory.
//
// A node gives the same answer in both cases, but lets every valid login read the cluster's name. sentWith is
// the connection's login before the read.
func (m *Mirror) handleDenial(ctx context.Context, denial error, sentWith *conn.Login) {
	refusal, ok := errors.AsType[*Error](denial)
	if !m.heals || !ok || !errors.Is(denial, ErrPermission) {
		return
	}
	if errors.Is(denial, ErrUnreachable) { // the handshakes have failed
		m.keeper.noteRefusal(refusal.root)
		return
	}

	cn := m.client.conns.Current()
	_, _, err := m.client.Get(ctx, ctl.Name)
	if errors.Is(err, ErrPermission) {
		m.keeper.noteRefusal("")
	}
	rev := cn.Cluster.HighestSeen() // at least the revision of the refused read
	// With a login that is newer than the read, the next read decides.
	if err != nil || cn != m.client.conns.Current() || sentWith != nil && sentWith != cn.LatestLogin() {
		return
	}
	empty := &View{rev: rev, readRev: rev, cluster: cn.Cluster, forbidden: m.wrapError(denial), mirror: m}
	if m.keeper != nil {
		empty.root, _ = m.client.readRoot(ctx, empty) // an unknown cluster counts as that of the copy
		m.keeper.noteRefusal(empty.root)
	}
	m.hideFiles(empty, denial)
}

// hideFiles shows an empty view, because a rule forbids the glob. The check does not see that view: it
// would take the lack of files for a wish to use the defaults. So its last result stays.
func (m *Mirror) hideFiles(empty *View, denial error) {
	m.checkMu.Lock()
	defer m.checkMu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.behind = denial; m.view == nil || m.view.forbidden != nil && m.rejected == nil {
		return
	}
	empty.value = m.view.value
	m.view, m.latest, m.rejected = empty.asNextOf(m.view), empty, nil
	m.announceChange()
}

// watchAfter opens the watch of the changes after a view. If the node no longer has them, it asks
// no other node: reading all files again is faster, and does not move the client's other requests.
func (m *Mirror) watchAfter(ctx context.Context, v *View) (*Watch, error) {
	return m.client.newWatch(ctx, v.cluster, m.reportingCursor(v.rev, v.readCount))
}

// watchCursor returns the cursor for the mirror's changes after a revision.
func (m *Mirror) watchCursor(rev int64) *conn.WatchCursor {
	return &conn.WatchCursor{
		Glob: m.glob, Below: m.heals && m.client.meansBelow(m.glob), Instances: m.hasInstances,
		From: rev + 1, Shown: rev, NoMove: true, Progress: m.keeper != nil,
	}
}

// reportingCursor is watchCursor for a watch that carries the mirror's reports. It follows the read with a count.
func (m *Mirror) reportingCursor(rev int64, readCount int) *conn.WatchCursor {
	cur := m.watchCursor(rev)
	cur.Reporter, cur.Read = m.reporter, readCount
	return cur
}

// acceptedWatchAfter opens a watch of the changes after v, and waits until a node has accepted it.
func (m *Mirror) acceptedWatchAfter(ctx context.Context, v *View) (*Watch, error) {
	w, err := m.watchAfter(ctx, v)
	if err == nil {
		err = w.awaitAccepted()
	}
	if err != nil {
		return nil, err
	}
	return w, nil
}

// applyChanges applies the changes from w to the mirror as they arrive, in whole transactions, until the
// watch fails. It then closes w. If w is nil, it first opens a watch.
func (m *Mirror) applyChanges(ctx context.Context, w *Watch) (err error) {
	if w == nil {
		if w, err = m.watchAfter(ctx, m.latest); err != nil {
			return err
		}
	}
	defer w.Close()

	var batch []Event
	for {
		// Unlike Watch.NextBatch, this does not decode the origins, which a file keeps encoded.
		err := w.stream.NextBatch(func(r *conn.Reply) { batch = append(batch, newEventFrom(r, origin.Origin{})) })
		if err != nil {
			return w.wrapError(err)
		}
		n := wholeTransactions(batch)
		if n == 0 {
			continue
		}

		upTo, from := batch[n-1].Rev, w.stream.LatestCluster()
		if changes := slices.DeleteFunc(batch[:n], func(ev Event) bool { return ev.Path == "" }); len(changes) > 0 {
			next := m.latest.withChanges(changes)
			next.cluster = from
			m.offerView(ctx, next)
		}
		m.keeper.noteApplied(from, upTo)
		batch = slices.Delete(batch, 0, n)
	}
}

// wholeTransactions returns how many of the changes form complete transactions.
func wholeTransactions(changes []Event) int {
	n := len(changes)
	for n > 0 && changes[n-1].More {
		n--
	}
	return n
}
