package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"math"
	"slices"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// queueEntry is an ephemeral file in a directory that serves as a queue. The files are ordered by
// revision. A new file gets a higher revision than all others, so the first one stays first until it is
// deleted, and the revisions of the first ones only increase. That makes them fencing tokens.
// internal/ctl/queue.go says which entries hold the lock.
type queueEntry struct {
	session *Session
	dir     string
	file    File
}

// enqueue adds an entry at the end of a queue. If the outcome is unknown, it abandons that entry
// and creates another one, because the first may appear at any time.
func (s *Session) enqueue(ctx context.Context, dir string, value []byte) (p *queueEntry, err error) {
	again := func(err error) bool { return conn.IsAny(err, ErrOutcomeUnknown, ErrReadonly) }
	err = retry.While(ctx, again, func() error {
		p, err = s.tryEnqueue(ctx, dir, value)
		return err
	})
	return p, err
}

// tryEnqueue tries once to add an entry at the end of a queue.
func (s *Session) tryEnqueue(ctx context.Context, dir string, value []byte) (*queueEntry, error) {
	p := &queueEntry{session: s, dir: dir, file: File{Path: s.entryPrefix(dir) + rand.Text(), Value: value}}
	if err := s.addEntry(p.file.Path); err != nil {
		return nil, err
	}

	var err error
	p.file.Rev, err = s.Set(ctx, p.file.Path, Missing, value)
	switch {
	case err == nil:
		return p, nil
	case conn.IsUnknown(err):
		p.abandon()
	default:
		s.forgetEntry(p.file.Path)
	}
	return nil, err
}

func (p *queueEntry) place() ctl.Place { return ctl.NewPlace(p.file.Path, p.file.Value, p.file.Rev) }

// queuePosition is where a place stands in its queue at one revision.
type queuePosition struct {
	view     *View       // files of the queue, including the place's own if it exists
	blockers []ctl.Place // the earlier places to wait for; nil if the place holds the lock
}

// awaitTurn waits until the entry holds the lock.
func (p *queueEntry) awaitTurn(ctx context.Context) error {
	at, err := p.readFirstPosition(ctx)
	for err == nil && at.blockers != nil {
		if err = p.awaitMove(ctx, at); err == nil {
			at, err = p.readSavedPosition(ctx)
		}
	}
	return err
}

// awaitMove waits until the entry may have got the lock, in such a way that each unlock wakes only one
// client. If one earlier entry blocks it, it watches that file. If several do, it asks the node to answer
// when the entry is no longer blocked.
func (p *queueEntry) awaitMove(ctx context.Context, at queuePosition) error {
	c := p.session.client
	if len(at.blockers) == 1 {
		_, err := c.awaitChange(ctx, File{Path: at.blockers[0].Path, Rev: at.blockers[0].Token})
		return err
	}

	cl := c.callAt(proto.Request_WAIT, p.dir+"/*", at.view.rev+1, nil)
	cl.Msg.Place, cl.From = &p.file.Rev, at.view.cluster
	_, err := c.do(ctx, cl)
	if isTransient(err) {
		retry.Sleep(ctx, retry.Backoff(1, retry.MaxPause))
		return ctx.Err()
	}
	return err
}

// readFirstPosition returns the position at the revision that created the entry, and checks that the
// queue agrees on the number of holders. That state is on disk, if the cluster has journals: the answer
// to the creation has waited for that.
func (p *queueEntry) readFirstPosition(ctx context.Context) (at queuePosition, err error) {
	c := p.session.client
	v, err := c.readFilesAt(ctx, c.conns.Cluster(), placeIn(p.dir, p.file.Rev), p.file.Rev)
	if err == nil {
		at = positionIn(v, p.place())
	} else if at, err = p.readSavedPosition(ctx); err != nil { // the node may no longer have that revision
		return at, err
	}
	return at, p.checkLimit(ctx, at)
}

// awaitSaved waits until the present state is on disk, if the cluster has journals. Before that, an
// outage could return a lock to the session that has just released it.
func (c *Client) awaitSaved(ctx context.Context) error {
	return retry.While(ctx, func(err error) bool { return conn.IsUnknown(err) || isTransient(err) }, func() error {
		err := c.Durable().Nop(ctx)
		if errors.Is(err, ErrNoJournals) {
			return nil
		}
		return err
	})
}

// readSavedPosition returns the entry's present position in its queue. If the entry holds the lock,
// that state is also on disk, unless the cluster has no journals.
//
// The entry holds the lock durably if its creation and the deletions of earlier entries are durable.
// Then each tree that a majority of the journals recovers has the entry and no earlier one, or has the
// entry's release. So no earlier holder returns, and later entries get higher revisions.
//
// All these changes are in the queue's directory, up to the revision that was read, also those by which
// an ended session loses its files. So it is enough if the node says that the changes of that directory
// are durable. It says so in the answer that shows the queue, and only for that revision. The event that
// ended the wait proves nothing: in the fast mode it comes before the disks have it.
//
// In the durable mode the read has waited for the disks, so the node says so. In the fast mode it may
// not know yet. Then the client makes a durable write, with awaitSaved. That write proves the earlier
// changes durable, but only in the cluster that showed them. An outage can drop them, and the write then
// succeeds in the recovered cluster. So the queue is read again there.
func (p *queueEntry) readSavedPosition(ctx context.Context) (queuePosition, error) {
	c := p.session.client
	for {
		at, err := c.readPosition(ctx, p.dir, p.place(), isTransient)
		if err != nil {
			return at, err
		}
		if f, ok := at.view.Get(p.file.Path); !ok || f.Rev != p.file.Rev {
			return at, p.session.lossReason(ctx, p.file.Path, at.view)
		}
		if at.blockers != nil || at.view.onDisk {
			return at, nil
		}
		if err := c.awaitSaved(ctx); err != nil || c.conns.Cluster() == at.view.cluster {
			return at, err
		}
	}
}

// endOfQueue is the token of a place after all others.
const endOfQueue = math.MaxInt64

// readPosition returns the current position of the entry p in the lock queue at dir. It retries while
// the function again returns true for the error.
func (c *Client) readPosition(
	ctx context.Context, dir string, p ctl.Place, again func(error) bool,
) (queuePosition, error) {
	queue := placeIn(dir, p.Token)
	queue.onDisk = true
	v, err := c.readAll(ctx, queue, 0, again)
	if err != nil {
		return queuePosition{}, err
	}
	return positionIn(v, p), nil
}

// positionIn returns the position of the queue entry p at the revision of v. v holds the part of the
// queue that a node returned for placeIn, which includes all entries that can block p.
func positionIn(v *View, p ctl.Place) queuePosition {
	return queuePosition{v, p.Blockers(placesBefore(v, p.Token))}
}

// placesBefore returns the entries of the lock queue in v whose revision is below token, highest
// revision first.
func placesBefore(v *View, token int64) (ahead []ctl.Place) {
	for f := range v.All() {
		if f.Rev < token {
			ahead = append(ahead, ctl.NewPlace(f.Path, f.Value, f.Rev))
		}
	}
	slices.SortFunc(ahead, func(a, b ctl.Place) int { return cmp.Compare(b.Token, a.Token) })
	return ahead
}

// readHead returns the first entry of a queue, or the zero Leader if it is empty.
func (c *Client) readHead(ctx context.Context, dir string, again func(error) bool) (head Leader, err error) {
	v, err := c.readAll(ctx, placeIn(dir, 0), 0, again)
	if err != nil {
		return head, err
	}
	for f := range v.All() {
		if head.Path == "" || f.Rev < head.Token {
			head = Leader{Value: f.Value, Token: f.Rev, Path: f.Path}
		}
	}
	return head, nil
}

// awaitChange waits until a file differs from f, and returns a view that shows the change.
func (c *Client) awaitChange(ctx context.Context, f File) (*View, error) {
	return c.awaitFiles(ctx, f.Path, isTransient, func(v *View) bool {
		now, _ := v.Get(f.Path)
		return now.Rev != f.Rev
	})
}

// MaxLocks is the maximum number of locks, elections and barriers of a session, including those
// that it waits for or is releasing. Each can take one of the 1,024 streams that a node allows per
// connection.
const MaxLocks = 512

// ErrTooManyLocks is returned to a session that already has [MaxLocks] locks, elections and
// barriers.
var ErrTooManyLocks = errors.New("too many locks in one session")

// entryPrefix returns the prefix of the session's entries in a queue.
func (s *Session) entryPrefix(dir string) string { return dir + "/" + s.name + "-" }

// addEntry notes an entry that the session is about to create.
func (s *Session) addEntry(path string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.entries) >= MaxLocks {
		return ErrTooManyLocks
	}
	s.entries[path] = true
	return nil
}

// wantsEntry reports whether the session uses an entry.
func (s *Session) wantsEntry(path string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.entries[path]
}

// markUnwanted marks the session's queue entry at path for deletion. It reports whether the entry was in
// use until now.
func (s *Session) markUnwanted(path string) (before bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if before = s.entries[path]; before {
		s.entries[path] = false
	}
	return before
}

// forgetEntry notes that the entry's file is deleted.
func (s *Session) forgetEntry(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.entries, path)
}

// release is deleteFile for a call of the program, whose context may have ended.
func (p *queueEntry) release(ctx context.Context) error {
	ctx, cancel := p.session.client.cleanup.extend(ctx)
	defer cancel()
	return p.deleteFile(ctx)
}

// deleteFile deletes the entry's file. After an error, the deletion continues in the background. The end
// of the session deletes the file in any case.
func (p *queueEntry) deleteFile(ctx context.Context) error {
	ctx, cancel := p.session.joinContext(ctx)
	defer cancel()
	p.session.noteLeaving(p.dir)
	err := p.session.client.deleteSurely(ctx, p.file.Path)
	if err != nil {
		p.deleteInBackground()
		return p.session.endReasonOr(ctx, err)
	}
	p.session.forgetEntry(p.file.Path)
	return nil
}

// deleteInBackground deletes the entry's file in the background. It retries until the file is gone or
// the session ends. That is safe because the path is never reused.
func (p *queueEntry) deleteInBackground() {
	if s := p.session; s.markUnwanted(p.file.Path) {
		s.noteLeaving(p.dir)
		s.startBackground(func() { s.deleteUntilGone(s.ctx, p.file.Path) })
	}
}

// deleteUntilGone deletes a file, and returns when it is certainly gone or ctx has ended.
func (s *Session) deleteUntilGone(ctx context.Context, path string) {
	for round := 1; s.client.deleteSurely(ctx, path) != nil; round++ {
		if !retry.Sleep(ctx, retry.Backoff(round, retry.MaxPause)) {
			return
		}
	}
	s.forgetEntry(path)
}

const maxSwept = 64 // the most directories that sweepDir watches at a time

// sweptDir is a queue in which the session deletes abandoned entries that appear later.
type sweptDir struct {
	dir  string
	stop context.CancelFunc
}

// abandon deletes an entry whose creation has an unknown outcome. If the file appears later, it is
// deleted then, as long as the session lives.
func (p *queueEntry) abandon() {
	p.session.sweepDir(p.dir)
	p.deleteInBackground()
}

// sweepDir deletes entries of this session that appear in a directory and are not wanted. Only the
// last maxSwept directories are watched. An entry that a stopped node creates after that blocks the
// queue until the session ends.
func (s *Session) sweepDir(dir string) {
	ctx, stop := context.WithCancel(s.ctx)
	if !s.addSweptDir(sweptDir{dir, stop}) {
		stop()
		return
	}

	s.startBackground(func() {
		defer stop()
		s.followFiles(ctx, s.entryPrefix(dir)+"*", func(v *View) {
			for f := range v.All() {
				if !s.wantsEntry(f.Path) {
					s.deleteUntilGone(ctx, f.Path)
				}
			}
		})
	})
}

// addSweptDir adds a directory to those that are swept. It returns false if it is one already.
func (s *Session) addSweptDir(w sweptDir) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.ContainsFunc(s.sweptDirs, func(old sweptDir) bool { return old.dir == w.dir }) {
		return false
	}
	if s.sweptDirs = append(s.sweptDirs, w); len(s.sweptDirs) > maxSwept {
		s.sweptDirs[0].stop()
		s.sweptDirs = slices.Delete(s.sweptDirs, 0, 1)
	}
	return true
}
