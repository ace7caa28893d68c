package web

import (
	"cmp"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/owners"
	"github.com/ha/doozer/internal/past"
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
	// stopping has the places of revoked sessions by their paths, each with its earliest end, or the zero time.
	stopping map[string]time.Time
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

// recentSnapshot returns a snapshot of the present state. If local is true, it can be up to maxReuse old.
func (rq *request) recentSnapshot(local bool) (*sessionSnapshot, error) {
	var user *rights.User
	var all store.View
	view := func() (_ visible.View, err error) {
		all, err = rq.presentView("/**", local)
		rq.keep(rq.cfg.Store.KeptByView(all))
		user = rq.who.User()
		return visible.New(rq.ctx, all, user), err
	}
	v, err := view()
	if err != nil {
		return nil, err
	}
	leastRev := v.Applied()
	if v, err = rq.turnWithView(v, rq.weighSessions(v), view); err != nil {
		return nil, err
	}

	if kept, ok := rq.snapshots.Load(user); ok {
		if s := kept.(*sessionSnapshot); local || s.rev >= leastRev {
			return s, nil
		}
	}
	began, cache := time.Now(), &rq.snapshots
	s, err := readSnapshot(rq.endingWithClient(v), user, rq.cfg.Node.Now())
	if err != nil {
		return nil, err
	}
	for i := range s.sessions {
		one := &s.sessions[i]
		one.mayEnd = one.Holds.Count > 0 && user.MayEndSession(all, one.Session)
	}
	cache.Store(user, s)
	time.AfterFunc(min(reuseFactor*time.Since(began), maxReuse), func() { cache.CompareAndDelete(user, s) })
	return s, nil
}

// checkVersion returns errSessionChanged unless a session has a version before the request's write.
func (rq *request) checkVersion(name, version string) error {
	view := func() (visible.View, error) {
		all, err := rq.stateBeforeWrite()
		return rq.visible(all), err
	}
	v, err := view()
	if err == nil {
		v, err = rq.turnWithView(v, rq.weighSessions(v), view)
	}
	if err != nil {
		return err
	}
	defer rq.turn.end() // before the write

	s, err := readSnapshot(v, rq.who.User(), rq.cfg.Node.Now())
	if err != nil {
		return err
	}
	if one := s.findSession(name); one == nil || one.Version != version {
		return errSessionChanged
	}
	return nil
}

// readSnapshot reads the sessions and locks from v, which is the view of a user. now is the cluster's time.
func readSnapshot(v visible.View, user *rights.User, now time.Time) (*sessionSnapshot, error) {
	set, err := owners.Read(localTree{v, user.IsAdmin() || user == rights.Reader()})
	if err != nil {
		return nil, err
	}
	locks, err := set.Locks(func(string) bool { return true })
	if err != nil {
		return nil, err
	}

	s := &sessionSnapshot{rev: v.Applied(), locks: make([]searchedLock, len(locks)), stopping: make(map[string]time.Time)}
	s.nameStoppingPlaces(v, locks, now)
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

// nameStoppingPlaces gives the places of revoked sessions their labels from the history, and records their ends in
// s.stopping.
func (s *sessionSnapshot) nameStoppingPlaces(v visible.View, locks []owners.Lock, now time.Time) {
	lifetimes := v.Lifetimes(now)
	for _, l := range locks {
		for i := range l.Queue {
			p := &l.Queue[i]
			if !p.IsStopping {
				continue
			}
			_, linkRev := v.Get(ctl.Links + p.Path)
			p.Label = past.OwnerOfEnded(v, p.Session, linkRev)
			s.stopping[p.Path] = time.Time{}
			if ttl := lifetimes.Of(p.Path, p.Token); ttl.Whole > 0 {
				s.stopping[p.Path] = now.Add(ttl.Left)
			}
		}
	}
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
