package api

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A write that takes a lock from another program's session must leave that program time to stop. Only the end
// of its session reaches every holder, and can keep the lock blocked meanwhile: see lockqueue.Revocation. So:
//
//   - The deletion of the session becomes a revocation.
//   - So does the deletion of the holder's queue entry, if the session has no other file.
//   - Any other change of that entry, or of its link, is refused with ErrLockHeld.
//
// The holder itself needs no time. Its writes have Request_SELF_HOLDS, and the files of its session and its
// entries record that. A session without that record may belong to a client that never says so. A write of its
// own user then counts as the holder's, unless it has Request_RUNS.
//
// With Request_STOPPED, the deletion of a session that was revoked before deletes the entries that it has left.
//
// A waiter's entry is an ordinary file. So a waiter gets no time if its turn comes between the plan and the write.

// ErrLockHeld refuses a write that would take a lock from a holder which may still run.
var ErrLockHeld = errors.New(proto.DetailLockHeld)

// errSessionChanged is the error of a revocation whose session has just set its lock-delay.
var errSessionChanged = fmt.Errorf("%w: %s", store.ErrRevMismatch, detailSessionChanged)

const detailSessionChanged = "a session that the write ends has just changed its lease"

// holderNote is the note of a session's file, and of its queue entries, if the holder identifies itself.
const holderNote = "holder"

// holderFields is the encoded holderNote.
var holderFields = slices.Clip(origin.AppendNote(nil, []byte(holderNote)))

// identifiesItself reports whether the holder of a session says so in all its writes. fields are those of the
// session's file, or of one of its entries.
func identifiesItself(fields []byte) bool { return string(origin.Note(fields)) == holderNote }

// recordHolder adds holderNote to the steps that begin or renew the sender's own session, and to those that write
// the entry of such a session. An entry can outlast its session.
func (w *Write) recordHolder(v store.View, steps []store.Step) {
	for i := range steps {
		switch s := &steps[i]; {
		case s.Kind != store.Set || len(s.Fields) > 0:
		case store.IsSession(s.Path):
			if w.Holder == proto.Request_SELF_HOLDS {
				s.Fields = holderFields
			}
		case ctl.HasEntryName(s.Path) && !isLinkOfEntry(s.Path):
			if f, _ := v.File(ctl.Sessions + "/" + path.Base(s.Path)[:ctl.GeneratedNameLen]); identifiesItself(f.Fields) {
				s.Fields = holderFields
			}
		}
	}
}

// stepsToEndHolder returns how many steps a revocation can add for s. It depends only on the request.
func stepsToEndHolder(s *store.Step) int {
	switch {
	case s.Kind != store.Del:
		return 0
	case store.IsSession(s.Path):
		return 1
	case ctl.HasEntryName(s.Path):
		return 2
	}
	return 0
}

// isLinkOfEntry reports whether a file ties a queue entry to its session. Another link could end the entry.
func isLinkOfEntry(file string) bool {
	return strings.HasPrefix(file, ctl.Links+"/") && ctl.HasEntryName(file)
}

func setsFile(steps []store.Step, file string) bool {
	return slices.ContainsFunc(steps, func(s store.Step) bool { return s.Kind == store.Set && s.Path == file })
}

// mayTakeLocks reports whether the rules of this file apply to the write.
func (w *Write) mayTakeLocks(steps []store.Step) bool {
	return w.Holder != proto.Request_SELF_HOLDS && w.Holder != proto.Request_STOPPED && !rights.IsDryRun(steps)
}

// isOtherThanHolder reports whether the sender is known not to hold a session. f is the session's file, or
// one of its entries.
func (w *Write) isOtherThanHolder(f *store.File) bool {
	if w.Holder == proto.Request_RUNS || identifiesItself(f.Fields) {
		return true
	}
	author := origin.Of(f.Fields).Author
	return author != "" && rights.UserOfAuthor(author) != rights.UserOfAuthor(w.Author)
}

// holdersNeedSync reports whether the write could take a lock from another program, in v or in a later state.
func (w *Write) holdersNeedSync(v store.View, steps []store.Step) bool {
	if !w.mayTakeLocks(steps) {
		return len(w.stoppedSessions(steps)) > 0
	}
	for i := range steps {
		s := &steps[i]
		switch {
		case s.Kind.IsCheck() || s.Rev == store.Missing:
		case s.Kind == store.DelRange:
			return true
		case store.IsSession(s.Path):
			if s.Kind != store.Del {
				continue
			}
			if f, ok := v.File(s.Path); !ok || w.isOtherThanHolder(&f) {
				return true
			}
		case isLinkOfEntry(s.Path):
			if !setsFile(steps, ctl.Linked(s.Path)) {
				return true
			}
		case ctl.HasEntryName(s.Path):
			if _, rev := v.Get(s.Path); rev == store.Missing {
				return true
			}
			if _, ok := w.entryOfOther(v, s.Path, s); ok {
				return true
			}
		}
	}
	return false
}

// otherEntry is another program's entry in the queue of a lock.
type otherEntry struct {
	ctl.Place
	session    string
	isStopping bool // the session was revoked, and its holder has its time to stop
}

// entryOfOther returns the file that step s would change, if it is a queue entry of another program. The file
// must have the name of an entry.
func (w *Write) entryOfOther(v store.View, file string, s *store.Step) (e otherEntry, ok bool) {
	link, _ := v.Get(ctl.Links + file)
	if len(link) == 0 {
		return e, false
	}
	e = otherEntry{Place: lockqueue.PlaceAt(v, file), session: ctl.SessionOfLink(string(link))}
	if e.Token == store.Missing || s.Rev != store.Clobber && s.Rev < e.Token { // the step fails by itself
		return e, false
	}

	if e.session == "" { // the entry has a TTL
		e.isStopping = true
	} else if ctl.LockOf(file, e.session) == "" {
		return e, false
	} else if f, isAlive := v.File(ctl.Sessions + "/" + e.session); isAlive {
		return e, w.isOtherThanHolder(&f)
	} else {
		_, end := v.Get(ctl.Ended + "/" + e.session)
		e.isStopping = end > 0 && lockqueue.RevokedTTL(v, e.session, end) != ""
	}
	f, _ := v.File(file)
	return e, e.isStopping && w.isOtherThanHolder(&f)
}

// heldByOther is entryOfOther for an entry that holds its lock. It ignores a file that the sender may not
// write: the node denies that step, and a refusal here would reveal the lock.
func (w *Write) heldByOther(v store.View, file string, s *store.Step) (otherEntry, bool) {
	e, ok := w.entryOfOther(v, file, s)
	if !ok {
		return e, false
	}
	mayWrite, _ := w.Who.User().May(rights.Write, file)
	return e, mayWrite && lockqueue.Blockers(v, path.Dir(file), e.Place) == nil
}

// planHolders returns the steps to append so that the holders whose locks the write takes get time to stop,
// and the longest such time. It can replace a step by a check. v must be up to date if holdersNeedSync says
// so.
func (w *Write) planHolders(v store.View, steps []store.Step) (added []store.Step, wait time.Duration, err error) {
	if !w.mayTakeLocks(steps) {
		return w.planStopped(v, steps), 0, nil
	}
	indexOf := func(kind store.StepKind, file string) int {
		return slices.IndexFunc(steps, func(s store.Step) bool { return s.Kind == kind && s.Path == file })
	}
	revoke := func(session string) {
		_, leaseRev := v.Stat(ctl.SessionLease(session))
		r := lockqueue.Revocation{Session: session, Lease: LeaseOf(v, session), LeaseRev: leaseRev}
		step := r.Step()
		if indexOf(store.Set, step.Path) >= 0 { // the client writes the revocation itself
			return
		}
		if wait = max(wait, r.TTL()); indexOf(store.Del, step.Path) >= 0 {
			steps[indexOf(store.Del, step.Path)] = step
		} else {
			added = append(added, step)
		}
	}

	for i := range steps {
		switch s := &steps[i]; {
		case s.Kind.IsCheck() || s.Rev == store.Missing:
		case s.Kind == store.DelRange:
			if e, ok := w.heldInRange(v, s); ok {
				return nil, 0, &store.StepError{Step: i, Err: e.refusal()}
			}
		case store.IsSession(s.Path):
			if session := path.Base(s.Path); s.Kind == store.Del && w.revokes(v, session) {
				revoke(session)
			}
		case isLinkOfEntry(s.Path):
			if entry := ctl.Linked(s.Path); !setsFile(steps, entry) { // otherwise that step decides
				if e, ok := w.heldByOther(v, entry, &store.Step{Rev: store.Clobber}); ok {
					return nil, 0, &store.StepError{Step: i, Err: e.refusal()}
				}
			}
		case ctl.HasEntryName(s.Path):
			e, ok := w.heldByOther(v, s.Path, s)
			if !ok {
				continue
			}
			file := ctl.Sessions + "/" + e.session
			endsSession := indexOf(store.Del, file) >= 0
			if s.Kind != store.Del || e.isStopping || !endsSession && len(lockqueue.OnlyEntries(v, e.session)) != 1 {
				return nil, 0, &store.StepError{Step: i, Err: e.refusal()}
			}
			*s = store.Step{Kind: store.Check, Path: s.Path, Rev: e.Token}
			if !endsSession {
				added = append(added, store.Step{Kind: store.Del, Path: file, Rev: store.Clobber})
				revoke(e.session)
			}
		}
	}
	return added, wait, nil
}

// revokes reports whether the sender's deletion of a session is a revocation. The sessions of etcd's clients
// and of the clients of 2011 have no queue entries, so only Request_RUNS revokes them.
func (w *Write) revokes(v store.View, session string) bool {
	f, isAlive := v.File(ctl.Sessions + "/" + session)
	if !isAlive || !w.isOtherThanHolder(&f) {
		return false
	}
	return w.Holder == proto.Request_RUNS || identifiesItself(f.Fields) || lockqueue.HasEntry(v, session)
}

// heldInRange returns an entry in the range of s by which another program holds a lock. It reads only the
// links of that range.
func (w *Write) heldInRange(v store.View, s *store.Step) (e otherEntry, ok bool) {
	links, err := store.CompileGlob(ctl.Links + strings.TrimSuffix(s.Path, "/"))
	if _, isPlain := links.Path(); err != nil || !isPlain { // the store refuses the step
		return e, false
	}
	r := s.Range()
	if _, rev := v.Get(links.String()); rev != store.Dir || !w.Who.User().MayDeleteRange(r) {
		return e, false
	}
	// The closure gets copies. Otherwise each write and its steps would have to be on the heap.
	sender, step := *w, *s
	v.Search(store.Search{Glob: links.OnlyBelow(), From: r.From, To: r.To}, func(link *store.File) bool {
		file := ctl.Linked(link.Path)
		if ctl.HasEntryName(file) && r.Contains(file) {
			e, ok = sender.heldByOther(v, file, &step)
		}
		return !ok
	})
	return e, ok
}

// refusal returns the error for a write that would take the entry from its holder at once.
func (e otherEntry) refusal() error {
	const skip = "-now (now=1) if its program has stopped"
	lock := path.Dir(e.Path)
	if e.isStopping {
		return fmt.Errorf("%w: the holder of %s is stopping, and the lock then passes on by itself: wait, or add %s",
			ErrLockHeld, lock, skip)
	}
	return fmt.Errorf("%w: %s belongs to the session %s: end that session, which gives its program time to stop "+
		"(doozer rm %s/%[3]s), or add %[5]s", ErrLockHeld, lock, e.session, ctl.Sessions, skip)
}
