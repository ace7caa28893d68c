package web

import (
	"cmp"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/internal/meta/owners"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/store"
)

// A list of sessions needs a pass over all sessions and links, and each open page asks for one every few
// seconds. So the requests of one user share a snapshot. A local read accepts an older snapshot for
// reuseFactor times as long as its reading took. That bounds the share of a CPU that any number of pages take,
// and leaves the list of a small cluster up to date.
const (
	reuseFactor = 20
	maxReuse    = 2 * time.Second
)

// sessionSnapshot has the sessions and locks that one user sees at one revision. It never changes.
type sessionSnapshot struct {
	rev      int64
	locks    []searchedLock
	sessions []searchedSession // sorted by name
}

// searchedLock is a lock, with the text of each of its places for a rowFilter.
type searchedLock struct {
	owners.Lock
	texts []string
}

// searchedSession is a session, with its text for a rowFilter.
type searchedSession struct {
	listedSession
	text string
}

// snapshotCache has the snapshots that are still reused. The zero value is ready.
type snapshotCache struct {
	readers listSemaphore // lets one request of each user read a snapshot, while the others wait for that one
	byUser  sync.Map      // from *rights.User, which is replaced with its rules, to *sessionSnapshot
}

// recentSnapshot returns a snapshot of the present state. If local is true, it can be up to maxReuse old.
func (rq *request) recentSnapshot(local bool) (*sessionSnapshot, error) {
	all, err := rq.presentView("/**", local)
	if err != nil {
		return nil, err
	}
	rq.keep(rq.cfg.Store.KeptByView(all))
	defer rq.keep(store.Kept{})
	cache := &rq.snapshots
	release := cache.readers.take(rq.ctx, rq.who.Name())
	if release == nil {
		return nil, errSearchEnded
	}
	defer release()

	user := rq.who.User()
	if kept, ok := cache.byUser.Load(user); ok {
		if s := kept.(*sessionSnapshot); local || s.rev >= all.Applied() {
			return s, nil
		}
	}
	began := time.Now()
	s, err := readSnapshot(rq.endingWithClient(visible.New(rq.ctx, all, user)), user)
	if err != nil {
		return nil, err
	}
	cache.byUser.Store(user, s)
	time.AfterFunc(min(reuseFactor*time.Since(began), maxReuse), func() { cache.byUser.CompareAndDelete(user, s) })
	return s, nil
}

// checkVersion returns errSessionChanged unless a session has a version in the state all.
func (rq *request) checkVersion(all store.View, name, version string) error {
	v := rq.visible(all) // before the wait, so that the user is charged for the view meanwhile
	release := rq.snapshots.readers.take(rq.ctx, rq.who.Name())
	if release == nil {
		return errSearchEnded
	}
	defer release()

	s, err := readSnapshot(v, rq.who.User())
	if err != nil {
		return err
	}
	if one := s.findSession(name); one == nil || one.Version != version {
		return errSessionChanged
	}
	return nil
}

// readSnapshot reads the sessions and locks from v, which is the view of a user.
func readSnapshot(v visible.View, user *rights.User) (*sessionSnapshot, error) {
	set, err := owners.Read(localTree{v, user.IsAdmin() || user == rights.Reader()})
	if err != nil {
		return nil, err
	}
	locks, err := set.Locks(func(string) bool { return true })
	if err != nil {
		return nil, err
	}

	s := &sessionSnapshot{rev: v.Applied(), locks: make([]searchedLock, len(locks))}
	holds, awaits := make(map[string][]string), make(map[string][]string)
	for i, l := range locks {
		s.locks[i] = searchedLock{l, make([]string, len(l.Queue))}
		for k := range l.Queue {
			p := &l.Queue[k]
			s.locks[i].texts[k] = placeText(l.Path, p)
			switch p.Role {
			case owners.Holder:
				holds[p.Session] = append(holds[p.Session], l.Path)
			case owners.Waiter:
				awaits[p.Session] = append(awaits[p.Session], l.Path)
			}
		}
	}
	for _, one := range set.Sessions() {
		s.sessions = append(s.sessions, newSearchedSession(one, holds[one.Name], awaits[one.Name]))
	}
	return s, nil
}

// newSearchedSession describes a session, which holds and awaits the locks with some paths.
func newSearchedSession(s *owners.Session, holds, awaits []string) searchedSession {
	first := func(paths []string) lockPaths {
		return lockPaths{len(paths), append([]string{}, paths[:min(len(paths), maxSessionLocks)]...)}
	}
	label, locks := cutText(s.Label), strings.Join(holds, "\n")+"\n\n"+strings.Join(awaits, "\n")
	version := crc32.ChecksumIEEE([]byte(strconv.Itoa(len(s.Files)) + locks))
	return searchedSession{
		listedSession{
			Session: s.Name, Label: label, Files: len(s.Files), Holds: first(holds), Awaits: first(awaits),
			Version: strconv.FormatUint(uint64(version), 16),
		},
		strings.ToLower(cmp.Or(label, s.Name) + "\n" + locks),
	}
}

// findSession returns the session with a name, or nil.
func (s *sessionSnapshot) findSession(name string) *listedSession {
	compare := func(one searchedSession, name string) int { return strings.Compare(one.Session, name) }
	if i, found := slices.BinarySearchFunc(s.sessions, name, compare); found {
		return &s.sessions[i].listedSession
	}
	return nil
}

// localTree implements owners.Tree with a view of this node's store.
type localTree struct {
	v             visible.View
	listsSessions bool
}

// ListsSessions implements owners.Tree.
func (t localTree) ListsSessions() bool { return t.listsSessions }

// Walk implements owners.Tree.
func (t localTree) Walk(glob string, fn func(*store.File)) error {
	g, err := store.CompileGlob(glob)
	if err != nil {
		return err
	}
	t.v.Search(store.Search{Glob: g}, func(f *store.File) bool {
		fn(f)
		return true
	})
	return searchError(t.v, nil)
}

// Get implements owners.Tree.
func (t localTree) Get(path string) (value []byte, ok bool, _ error) {
	f, ok := t.v.File(path)
	return f.Value, ok, nil
}
