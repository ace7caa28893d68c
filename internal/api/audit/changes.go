package audit

import (
	"bytes"
	"errors"
	"path"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// Changes logs how a mutation has changed users, groups and members. The views are the trees before
// and after it, so a write that has failed leaves no line.
func (l *Log) Changes(before, after store.View, mutation []byte) {
	steps, _ := store.DecodeSteps(mutation) // an invalid mutation changes nothing
	for _, s := range steps {
		old, oldRev := before.Get(s.Path)
		now, nowRev := after.Get(s.Path)
		if s.Kind.IsCheck() || bytes.Equal(old, now) && (oldRev > 0) == (nowRev > 0) {
			continue
		}

		action := "change"
		if oldRev <= 0 {
			action = "add"
		} else if nowRev <= 0 {
			action = "delete"
		}
		switch path.Dir(s.Path) {
		case ctl.Users:
			l.change("a user or group has changed", "user-changed", &s, "action", action, "rev", after.Applied())
		case ctl.Slots:
			l.change("a member has changed", "member-changed", &s, "action", action, "rev", after.Applied(),
				"old", nodeAddr(before, old), "new", nodeAddr(after, now))
		}
	}
}

func (l *Log) change(msg, event string, s *store.Step, more ...any) {
	leftOut, ok := l.changes.allow(Client{}, changeLines, changeLines, l.Flush)
	if !ok {
		return
	}
	user, host := origin.Of(s.Fields).Client()
	fields := []any{"client", host, "audit", event, "user", user, "path", shorten(s.Path)}
	l.Info(msg, append(append(fields, more...), leftOut...)...)
}

// nodeAddr returns the address of the node whose id is in slot, the value of a membership file, or "".
func nodeAddr(v store.View, slot []byte) string {
	id := string(bytes.TrimSpace(slot))
	addr, _ := v.Get(ctl.NodeFile(id, ctl.Addr))
	full, _ := v.Get(ctl.NodeFile(id, ctl.FullAddr))
	return shorten(ctl.WholeAddr(string(addr), string(full)))
}

// KnownUser returns name if the tree has such a user, or else "": see Client.User.
func KnownUser(v store.View, name string) string {
	_, rev := v.Get(ctl.Users + "/" + name)
	if rev <= 0 {
		return ""
	}
	return name
}

// RefusedPath returns the path to log for a write that has failed with err: that of the failed
// step, or else of the first change.
func RefusedPath(mutation []byte, err error) string {
	steps, _ := store.DecodeSteps(mutation) // an invalid mutation has no steps, so the result is ""
	at, ok := errors.AsType[*store.StepError](err)
	if ok && at.Step >= 0 && at.Step < len(steps) {
		return steps[at.Step].Path
	}
	for _, s := range steps {
		if !s.Kind.IsCheck() {
			return s.Path
		}
	}
	return ""
}

// IsDryRun reports whether err is the expected denial of a transaction that only probes permissions.
// Such a transaction ends with a step that is always denied (see rights.IsDryRun), so a denial at that
// step means that the other steps are allowed. The denial of a leading range comparison is expected too,
// since tools probe for that permission and can do without it. For a preview, a denial at any step is
// expected.
func IsDryRun(mutation []byte, err error) bool {
	steps, _ := store.DecodeSteps(mutation) // an invalid mutation has no steps, and is not a dry run
	at, ok := errors.AsType[*store.StepError](err)
	if !ok || !rights.IsDryRun(steps) {
		return false
	}
	return at.Step == len(steps)-1 || at.Step == 0 && steps[0].Kind == store.CompareRange || rights.IsPreview(steps)
}
