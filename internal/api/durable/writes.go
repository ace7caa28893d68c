package durable

import (
	"bytes"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Need says when the client of a write may get its answer.
type Need uint8

// These are the values of Need, in rising order. A transaction has the highest Need of its steps.
const (
	// AtOnce answers when the write is applied. It is for renewals of sessions, and for the status files
	// of nodes, journals and backups.
	AtOnce Need = iota
	ByMode      // ByMode waits for the disks only in the durable mode.
	OnDisk      // OnDisk waits for the disks in both modes, for example to take or release a lock.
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
	return needOfMutation(t.store.View(), mutation), nil
}

// NeedOfRepeat returns the Need of a write that a client has sent again. The argument need is
// unreliable, because the first attempt has changed the tree: the release of a lock now looks like a
// plain deletion, and the creation of a session like a renewal. So the result is OnDisk, except for
// writes that never wait, such as a journal's report.
func NeedOfRepeat(need Need, mutation []byte) Need {
	if need == AtOnce && !store.MayChange(mutation, ctl.Sessions) {
		return AtOnce
	}
	return OnDisk
}

// MustWait reports whether the answer to a write with this result waits for the journals. In the durable
// mode an error waits, too, because it reveals a state of the tree that may not be on disk yet.
func (t *Tracker) MustWait(n Need, result error) bool {
	return n == OnDisk && result == nil || n != AtOnce && t.ByDefault()
}

// needOfMutation returns when the client of a mutation may get its answer. v is the present tree.
//
// The creation and the deletion of a session, or of a file that it owns, are OnDisk in both modes,
// because other clients rely on them: of two clients that want a lock, the cluster has told one that it
// has it. After an outage the cluster must not tell the other one the same.
func needOfMutation(v store.View, mutation []byte) Need {
	need, changes, creates := AtOnce, false, false
	store.EachChange(mutation, func(s store.Step) bool {
		changes = true
		creates = creates || s.Kind == store.Set && s.Rev == store.Missing
		need = max(need, needOfChange(v, &s, creates))
		return need < OnDisk
	})
	if !changes { // A write with only checks reveals the state of the checked files.
		return ByMode
	}
	return need
}

// needOfChange returns whether the answer to a write has to wait for the disks because of the step s.
// The argument creates is true if s, or an earlier step of the same write, creates a file.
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
			return AtOnce // DurableOffNow must not wait, because it is for clusters whose journals cannot write.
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

// mayHaveOwner reports whether the step s may affect a file that a session owns. s is a deletion, or a
// write that detaches its file from any session or TTL.
func mayHaveOwner(v store.View, s *store.Step) bool {
	if _, rev := v.Get(ctl.Links); rev != store.Dir {
		return false
	}
	link, rev := v.Get(ctl.Links + strings.TrimSuffix(s.Path, "/"))
	_, limited := ctl.ParseLifetime(string(link))
	// If the step deletes a range, its entry in ctl.Links is a directory. Any file below it may belong to
	// a session, so the result is true.
	return rev != store.Missing && !limited
}

// needOfLink returns the Need of a step in ctl.Links, which records the session or the TTL of the file
// at path.
func needOfLink(v store.View, s *store.Step, path string, creates bool) Need {
	if s.Kind != store.Set {
		return OnDisk
	}
	if _, limited := ctl.ParseLifetime(string(s.Value)); limited {
		return ByMode
	}
	owner, _ := v.Get(s.Path)
	if _, rev := v.Get(path); rev > 0 && !creates && string(owner) == string(s.Value) {
		return ByMode // The owning session merely updates the file's value.
	}
	return OnDisk
}
