package owners

import (
	"cmp"
	"path"
	"slices"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// Lock is a lock, a semaphore or an election. A directory is a lock if its files have the names that the
// clients give to their places in a queue.
type Lock struct {
	Path string
	// Queue has the places in their order. It is not empty, and its last place belongs to a session,
	// or did until that session was revoked.
	Queue []Place
	// Limit is the number of holders that the first place allows.
	Limit int
	// Front is the number of places at the start of Queue whose turn has come. It includes obstacles.
	Front int
}

// Role says what a place does in its queue.
type Role string

// The roles of a place.
const (
	Holder   Role = "holder"
	Waiter   Role = "waiter"
	Obstacle Role = "obstacle" // a file without a session, which takes a turn and never ends it
)

// Place is a file in the queue of a lock.
type Place struct {
	ctl.Place
	Role    Role
	Session string    // "" for an obstacle
	Label   string    // describes the session's program
	Since   time.Time // when the file was written; zero if the cluster does not know it
	Expires bool      // the file has a TTL instead of a session
	// IsStopping is true if Session was revoked, and the file stays so that its program has time to stop. Label is
	// empty then, because only the history has it.
	IsStopping bool

	Publishes bool   // the file has a value of its own, as that of an election's candidate has
	Value     []byte // that value
}

// isStray reports whether a file is in the lock's directory by mistake. The place of a revoked session is not: it
// keeps the lock from the next contender until it expires.
func (p *Place) isStray() bool {
	return p.Role == Obstacle && !(p.Expires && ctl.LockByName(p.Path) != "")
}

// Count returns the number of places that have a role.
func (l *Lock) Count(role Role) (n int) {
	for i := range l.Queue {
		if l.Queue[i].Role == role {
			n++
		}
	}
	return n
}

// Locks reads the queues of the locks whose paths are wanted.
func (s *Set) Locks(isWanted func(dir string) bool) (locks []Lock, _ error) {
	for _, dir := range s.lockDirs {
		if !isWanted(dir) {
			continue
		}
		var queue []Place
		if err := s.tree.Walk(dir+"/*", func(f *store.File) { queue = append(queue, s.newPlace(dir, f)) }); err != nil {
			return nil, err
		}

		for i := range queue {
			if err := s.markIfStopping(&queue[i]); err != nil {
				return nil, err
			}
		}

		slices.SortStableFunc(queue, func(a, b Place) int { return cmp.Compare(a.Token, b.Token) })
		for len(queue) > 0 && queue[len(queue)-1].isStray() { // such a file blocks no waiter
			queue = queue[:len(queue)-1]
		}
		if len(queue) > 0 {
			locks = append(locks, newLock(dir, queue))
		}
	}
	return locks, nil
}

// newPlace returns the place of a file in the lock dir, as a waiter or an obstacle.
func (s *Set) newPlace(dir string, f *store.File) Place {
	p := Place{Place: ctl.NewPlace(f.Path, f.Value, f.Rev), Since: origin.Of(f.Fields).Time}
	owner := s.ownerOf[f.Path]
	if owner == nil {
		p.Role, p.Expires = Obstacle, s.hasTTL[f.Path]
		return p
	}

	p.Role, p.Session, p.Label = Waiter, owner.Name, owner.Label
	if string(f.Value) != owner.Name && p.Limit == 1 {
		p.Publishes, p.Value = true, f.Value
		// A process on a node holds the lock ctl.Roll on behalf of an operator, whom the value names.
		if dir == ctl.Roll {
			p.Label = string(f.Value) + " through " + p.Label
		}
	}
	return p
}

// markIfStopping turns an obstacle into a waiter if it is the place of a revoked session. Only the name of such a file
// still tells its session.
func (s *Set) markIfStopping(p *Place) error {
	if !p.Expires || !ctl.HasEntryName(p.Path) {
		return nil
	}
	session := path.Base(p.Path)[:ctl.GeneratedNameLen]
	_, isAlive, err := s.tree.Get(ctl.Sessions + "/" + session)
	if err == nil && !isAlive {
		p.Role, p.Session, p.IsStopping = Waiter, session, true
	}
	return err
}

// newLock returns the lock with a sorted queue, and marks its holders.
func newLock(dir string, queue []Place) Lock {
	first := make([]ctl.Place, min(len(queue), queue[0].Limit))
	for i := range first {
		first[i] = queue[i].Place
	}
	l := Lock{Path: dir, Queue: queue, Limit: queue[0].Limit, Front: ctl.CountHolders(first)}
	for i := range l.Front {
		if queue[i].Role == Waiter {
			queue[i].Role = Holder
		}
	}
	return l
}
