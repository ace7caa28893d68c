package durable

import (
	"bytes"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Need says when the client of a write may get its answer.
type Need uint8

// The needs of writes. A transaction has the highest one of its steps.
const (
	AtOnce Need = iota // when it is applied: it renews a session, or reports the state of a node, a journal or a backup
	ByMode             // in the durable mode when it is on disk, and otherwise when it is applied
	OnDisk             // when it is on disk: it excludes other clients, or ends that
)

// NeedOfWrite returns when the client of a write may get its answer. toDisk says that the client
// asks for a durable write. The error is ErrNoJournals.
func (t *Tracker) NeedOfWrite(mutation []byte, toDisk bool) (Need, error) {
	switch on := t.IsOn(); {
	case toDisk && !on:
		return 0, ErrNoJournals
	case toDisk:
		return OnDisk, nil
	case !on:
		return ByMode, nil
	}
	return NeedOf(t.store.View(), mutation), nil
}

// NeedOfRepeat returns the need of a repeated answer. The first attempt has changed the tree, from
// which need follows: the release of a lock now looks like a plain deletion, and the creation of a
// session like a renewal. Only a write that waits in no tree, such as a journal's report, does not wait.
func NeedOfRepeat(need Need, mutation []byte) Need {
	if need == AtOnce && !store.MayChange(mutation, ctl.Sessions) {
		return AtOnce
	}
	return OnDisk
}

// MustWait reports whether the answer to a write with this result waits for the journals. In the
// durable mode an error waits, too, because it shows the state that it is about.
func (t *Tracker) MustWait(n Need, result error) bool {
	return n == OnDisk && result == nil || n != AtOnce && t.ByDefault()
}

// NeedOf returns when the client of a mutation may get its answer. v is the present tree.
//
// The creation and the deletion of a session's file is OnDisk in both modes, because other clients
// rely on them: of two clients that want a lock, the cluster has told one that it has it. After an
// outage the cluster must not tell the other one the same.
func NeedOf(v store.View, mutation []byte) Need {
	need, changes, creates := AtOnce, false, false
	store.EachChange(mutation, func(s store.Step) bool {
		changes = true
		creates = creates || s.Kind == store.Set && s.Rev == store.Missing
		need = max(need, needOfChange(v, &s, creates))
		return need < OnDisk
	})
	if !changes { // its answer shows the state of other files
		return ByMode
	}
	return need
}

// needOfChange returns the need of one step. creates says that this step, or one before it in the
// same write, creates a file.
func needOfChange(v store.View, s *store.Step, creates bool) Need {
	if !ctl.Contains(s.Path) {
		isLock := strings.HasPrefix(s.Path, store.OldLockDir+"/")
		if isLock || (s.Kind != store.Set || s.Persistent) && mayHaveOwner(v, s) {
			return OnDisk
		}
		return ByMode
	}

	switch top, below := ctl.CutTop(s.Path); top {
	case ctl.Links:
		return needOfLink(v, s, "/"+below, creates)
	case ctl.Sessions:
		if _, rev := v.Get(s.Path); s.Kind == store.Set && s.Rev != store.Missing && rev > 0 {
			return AtOnce // a renewal
		}
		return OnDisk
	case ctl.Lease, ctl.Slots, ctl.Ended:
		return OnDisk
	case ctl.Recovery:
		if s.Path == ctl.Durable && s.Kind == store.Set && string(bytes.TrimSpace(s.Value)) == ctl.DurableOffNow {
			return AtOnce // the journals cannot write
		}
		if s.Path == ctl.Durable {
			return OnDisk
		}
	}

	if ctl.IsStatusPath(s.Path) {
		return AtOnce
	}
	return ByMode
}

// mayHaveOwner reports whether a deletion, or the step that makes a file persistent, may concern a
// file of a session.
func mayHaveOwner(v store.View, s *store.Step) bool {
	if _, rev := v.Get(ctl.Links); rev != store.Dir {
		return false
	}
	link, rev := v.Get(ctl.Links + strings.TrimSuffix(s.Path, "/"))
	_, limited := ctl.ParseLifetime(string(link))
	return rev != store.Missing && !limited // the links of a range are in a directory
}

// needOfLink returns the need of a change of the link of the file at path.
func needOfLink(v store.View, s *store.Step, path string, creates bool) Need {
	if s.Kind != store.Set {
		return OnDisk
	}
	if _, limited := ctl.ParseLifetime(string(s.Value)); limited {
		return ByMode
	}
	owner, _ := v.Get(s.Path)
	if _, rev := v.Get(path); rev > 0 && !creates && string(owner) == string(s.Value) {
		return ByMode // its owner gives the file another value
	}
	return OnDisk
}
