package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/proto"
)

// This file decides which state a program's mirror reports, for "doozer watchers". conn.Reporter decides when.

// viewUse says which views of a mirror the program has applied or rejected.
type viewUse struct {
	running *View // the newest view that the program has applied, or nil
	tried   *View // the newest view that the program has applied or rejected, or nil
	failure error // why the program has rejected the view tried, or nil
}

// note records that the program runs a view, unless there is a failure. A rejection stands until the program runs
// that view or a newer one.
func (u *viewUse) note(v *View, failure error) {
	if failure == nil && !v.stage().IsBefore(u.running.stage()) {
		u.running = v
	}
	if !v.stage().IsBefore(u.tried.stage()) {
		u.tried, u.failure = v, failure
	}
}

// runningRev returns the revision that the program runs, or 0 if that is from another history than the view tried.
// Once the new history has passed such a revision, a node would take it for one of its own.
func (u *viewUse) runningRev() int64 {
	old, latest := u.running, u.tried
	if old == nil || old.readCount != latest.readCount &&
		(old.rev > latest.readRev || old.saved.IsZero() && old.cluster != latest.cluster) {
		return 0
	}
	return old.rev
}

// Confirm tells the cluster that the program now runs the view. It has an effect only with Config.ManualConfirm,
// and does not wait for a node. It ends a rejection of this view or an older one.
func (v *View) Confirm() { v.noteUse(nil) }

// Reject tells the cluster that the program has failed to apply the view, and why. It has an effect only with
// Config.ManualConfirm, and does not wait for a node. The mirror keeps showing the view.
func (v *View) Reject(why error) { v.noteUse(cmp.Or(why, errNoReason)) }

// errNoReason stands for the error of a rejection that has no text.
var errNoReason = errors.New("the program gives no reason")

// noteUse is Confirm if failure is nil, and otherwise Reject.
func (v *View) noteUse(failure error) {
	m := v.mirror
	if m == nil || !m.isManual {
		return
	}
	m.mu.Lock()
	m.use.note(v, failure)
	m.mu.Unlock()
	m.reporter.Update()
}

// stage returns the place of the view among those of its mirror. v may be nil.
func (v *View) stage() conn.Stage {
	if v == nil {
		return conn.Stage{}
	}
	return conn.Stage{Read: v.readCount, Rev: v.rev}
}

// InPlaceOf returns a client whose next mirror replaces an old one, which may be nil. "doozer watchers" counts both
// as one mirror, so -wait does not miss the old one after its Close. Use it to follow further files.
//
// The new client shares the connection of c. Close of either closes both.
func (c *Client) InPlaceOf(old *Mirror) *Client {
	replacing := *c
	if old != nil {
		replacing.mirrorID = old.reporter.ID()
	}
	return &replacing
}

// enableReports makes the mirror answer to the nodes. isManual is as Config.ManualConfirm.
func (m *Mirror) enableReports(isManual bool) {
	m.isManual, m.reporter = isManual, conn.NewReporter(cmp.Or(m.client.mirrorID, rand.Text()), m.reportedState)
}

// reportVerdict reports the result of a check, unless the end of the mirror may have interrupted that check.
func (m *Mirror) reportVerdict(ctx context.Context) {
	if ctx.Err() == nil {
		m.reporter.Update()
	}
}

// reportedState returns the state that the nodes are to learn.
func (m *Mirror) reportedState() conn.MirrorState {
	m.mu.Lock()
	shown, use := m.view, m.use
	m.mu.Unlock()

	// Mirror.Next does not return a view whose revision the program has, as after a saved copy that was current.
	// Such a view shares the result of the equal one.
	switch {
	case shown == nil, shown == use.tried, shown.stage().IsBefore(use.tried.stage()):
	case shown.hasStateOf(use.running):
		use.tried, use.failure = shown, nil
	case shown.hasStateOf(use.tried):
		use.tried = shown
	}
	return conn.MirrorState{Checked: use.tried.stage(), Rev: use.runningRev(), Rejection: rejectionText(use.failure)}
}

// hasStateOf reports whether v has the revision and the files of another view, which may be nil.
func (v *View) hasStateOf(other *View) bool {
	return other != nil && v.rev == other.rev && len(v.ChangesSince(other)) == 0
}

// rejectionText returns the message of a report: valid UTF-8 of limited length, and empty only if why is nil.
func rejectionText(why error) string {
	if why == nil {
		return ""
	}
	text := strings.ToValidUTF8(fmt.Sprint(why), "?") // fmt survives a method Error that panics
	text = strings.ToValidUTF8(text[:min(len(text), proto.MaxRejection)], "")
	return cmp.Or(text, errNoReason.Error())
}
