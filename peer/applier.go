package peer

import (
	"bytes"
	"log/slog"
	"slices"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// applier applies entries to the store, and notes when the members change. It reuses its buffers.
type applier struct {
	st      *store.Store
	changed chan<- struct{} // gets an element when a file under /ctl may have changed
	durable *durable.Tracker
	users   *rights.Users
	log     *slog.Logger
	audit   *audit.Log   // may be nil
	onCrash func(*Crash) // may be nil
	members []consensus.ID
	entries []store.Entry
	paths   []byte
	errs    []error
	codes   []int32
	changes []consensus.Membership
	wrote   bool // A file outside /ctl may have changed. The loop clears this flag.
}

// readRecovery updates two values from the current tree: the durable revision, and the size of the
// largest tree for which a majority of each journal group has room on disk.
func (a *applier) readRecovery() {
	a.durable.Update()
	a.st.SetRoom(recovery.Room(a.st.View()))
}

// readMembers reads the members, and all that readRecovery reads, from the present tree.
func (a *applier) readMembers() {
	a.readRecovery()
	a.durable.UpdateNodes()
	a.members = registry.Members(a.st.View())
	a.signalChange()
}

func (a *applier) signalChange() {
	select {
	case a.changed <- struct{}{}:
	default: // A signal is already pending.
	}
}

// appendCtlPaths appends the paths under /ctl that a mutation may change, each on a line. It reads
// no values, which can be large.
func appendCtlPaths(paths, mutation []byte) []byte {
	store.MayChangeAny(mutation, func(path string) bool {
		if ctl.Contains(path) {
			paths = append(append(paths, path...), '\n')
		}
		return false
	})
	return paths
}

// mentions reports whether a text is in one of the paths from appendCtlPaths.
func mentions(paths []byte, text string) bool { return bytes.Contains(paths, []byte(text)) }

// concernsMembers reports whether changes of these paths may change the members. Other changes under
// /ctl can be frequent, above all those of sessions.
func concernsMembers(paths []byte) bool {
	return mentions(paths, ctl.Slots) || mentions(paths, ctl.Nodes)
}

// apply applies entries up to the seqn to. It returns the results, and the members after each seqn
// at which they changed. Both are valid until the next call. Consensus needs the members at each
// such seqn. So apply ends a batch with every entry that may change them. It also does so for files
// about recovery, as durable.Tracker requires, and for those of users.
func (a *applier) apply(entries []consensus.Entry, to int64) ([]int32, []consensus.Membership) {
	defer a.reportPanic(entries)
	a.entries, a.errs, a.codes, a.changes = a.entries[:0], a.errs[:0], a.codes[:0], a.changes[:0]
	for _, e := range entries {
		a.entries = append(a.entries, store.Entry{Seqn: e.Seqn, Mutation: e.Value})
		a.paths = appendCtlPaths(a.paths[:0], e.Value)
		if len(a.paths) == 0 {
			a.wrote = true
			continue
		}

		changesUsers := mentions(a.paths, ctl.Users) && store.MayChange(e.Value, ctl.Users)
		isAudited := a.audit != nil && (changesUsers || mentions(a.paths, ctl.Slots))
		var before store.View
		if isAudited {
			before = a.st.View()
		}

		if concernsMembers(a.paths) {
			a.applyBatch(e.Seqn)
			a.updateMembers(e.Seqn)
			if mentions(a.paths, "/"+ctl.Journal) {
				a.durable.UpdateNodes()
			}
		}

		if mentions(a.paths, ctl.Recovery) {
			a.applyBatch(e.Seqn)
			a.readRecovery()
		}
		if changesUsers || mentions(a.paths, ctl.HadUsers) {
			a.changeUsers(rights.ChangedBy(e.Value), func() { a.applyBatch(e.Seqn) })
		}
		if isAudited {
			a.audit.Changes(before, a.st.View(), e.Value)
		}
	}

	a.applyBatch(to)
	for _, err := range a.errs {
		a.codes = append(a.codes, store.ResultCode(err))
	}
	return a.codes, a.changes
}

func (a *applier) applyBatch(to int64) {
	a.errs = a.st.Apply(a.entries, to, a.errs)
	clear(a.entries)
	a.entries = a.entries[:0]
}

// changeUsers calls apply, which may change the files of the named users, and updates their permissions.
// nil names all users. No answer shows the new tree under the old permissions.
func (a *applier) changeUsers(names []string, apply func()) {
	invalid := a.users.Change(names, func() store.View {
		apply()
		return a.st.View()
	})
	for _, err := range invalid {
		a.log.Warn("some users have no permissions", "err", err)
	}
}

func (a *applier) updateMembers(seqn int64) {
	a.signalChange()
	now := registry.Members(a.st.View())
	if slices.Equal(now, a.members) {
		return
	}
	a.members = now
	a.changes = append(a.changes, consensus.Membership{From: seqn, Members: now})
}
