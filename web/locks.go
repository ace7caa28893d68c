package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/durable"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/sight"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// A lock is a directory with a queue of files, which belong to sessions. The file with the lowest revision is that of the
// holder, and the revision is its fencing token. An election is a lock whose holder, the leader, publishes a value in its file.
// The Go client uses the same files, so both kinds of client wait for each other.

// ownPlace is the end of the names of the files that this API creates. A session has one place in each queue, so a client
// can repeat a request without waiting twice.
const ownPlace = "-http"

// maxWait is how long a request may wait for a lock, or for another holder.
const maxWait = time.Minute

var errLocked = &httpError{http.StatusLocked, proto.Response_OTHER, "another session has the lock"}

// place is a place in the queue of a lock.
type place struct {
	Session string `json:"session,omitempty"` // missing if the file belongs to none
	Token   int64  `json:"token"`
	wholeValue

	file  string
	value []byte
}

// lockState is the state of a lock for a session in its queue.
type lockState struct {
	Path  string `json:"path"`
	Held  bool   `json:"held"`
	Token int64  `json:"token"`           // the holder's fencing token; while the session waits, the one that it will have
	Ahead int    `json:"ahead,omitempty"` // how many sessions come first, without those whose files the client may not read

	seen int64 // the revision of this state
}

// takeLock waits until a session has a lock, or leads. The body is the value that the holder publishes. If the time is over, or the
// journals do not save the lock in time, the session keeps its place in the queue, and the client repeats the request to wait longer.
func (s *Server) takeLock(w http.ResponseWriter, r *http.Request) error {
	path, err := lockPath(r)
	if err != nil {
		return err
	}
	q := parseQuery(r, "session", "wait")
	name, wait := q.session(), q.wait()
	if q.err != nil {
		return q.err
	}
	value, err := s.readBody(w, r, store.LargestValue)
	if err != nil {
		return err
	}
	file := path + "/" + name + ownPlace
	if err := checkWrite(r.Context(), file); err != nil {
		return err
	}
	if len(value) == 0 {
		value = []byte(name)
	}
	release, err := s.reserveWait(w, wait)
	if err != nil {
		return err
	}
	defer release()
	saving := time.Now().Add(wait + s.savingTime())
	if err := s.joinQueue(r.Context(), path, file, name, value, wait > 0); err != nil && !errors.Is(err, durable.ErrLate) {
		return err
	}
	state, first, err := s.awaitLock(r.Context(), path, file, wait)
	if err != nil {
		return err
	}
	state.Held = first && s.isSaved(r.Context(), state.seen, saving)
	if !first && wait == 0 { // another session was quicker
		if _, err := s.commitSteps(r.Context(), []store.Step{{Kind: store.Del, Path: file, Rev: store.Clobber}}, false); err != nil {
			return server.WithoutStep(err)
		}
		return errLocked
	}
	status := http.StatusOK
	if !state.Held {
		status = http.StatusAccepted
	}
	writeJSON(w, status, state)
	return nil
}

// lockPath returns the path of the lock that a request's URL names.
func lockPath(r *http.Request) (string, error) {
	path, err := filePath(r)
	if err == nil && path == "/" {
		err = badRequest("name the lock, as in /v1/locks/jobs/backup")
	}
	return path, err
}

// joinQueue creates a session's file in the queue of a lock, unless the file exists. If waits is false,
// it returns an error while others hold the lock or wait for it.
func (s *Server) joinQueue(ctx context.Context, lock, file, session string, value []byte, waits bool) error {
	if s.cfg.Node == nil {
		return server.ErrReadonly
	}
	if err := s.cfg.Node.Sync(ctx); err != nil {
		return err
	}
	v, isFree := s.cfg.Store.View(), true // also places that the sender may not see come first
	if _, rev := v.Stat(file); rev > 0 {
		return nil
	}
	v.Oldest(lock, func(string, int64) bool { isFree = false; return false })
	if !waits && !isFree {
		return errLocked
	}
	_, err := s.commitSteps(ctx, server.EphemeralSteps(file, value, store.Missing, session), false)
	if err = server.EphemeralError(err, 0); errors.Is(err, store.ErrRevMismatch) {
		return nil // the client has repeated its request, and the first one has created the file meanwhile
	}
	return err
}

// awaitLock waits until file is the first one in the queue of a lock, or until the time is over. The session holds the lock once that
// state is on disk, too: see isSaved. If awaitLock cannot tell, the file may be in the queue, so the outcome of the request is unknown.
func (s *Server) awaitLock(ctx context.Context, lock, file string, wait time.Duration) (state lockState, first bool, err error) {
	waiting, stop := context.WithTimeout(ctx, wait)
	defer stop()
	defer context.AfterFunc(s.ctx, stop)()
	v := s.cfg.Store.View()
	token, before := placeOf(v, lock, file)
	for before != "" && waiting.Err() == nil {
		s.awaitEither(waiting, v, file, before)
		v = s.cfg.Store.View()
		token, before = placeOf(v, lock, file)
	}
	err = s.endWait(ctx, lock+"/*", v)
	switch {
	case errors.Is(err, server.ErrNoQuorum): // this state is not on disk
	case err != nil:
		return state, false, server.ErrOutcomeUnknown
	}
	if token <= 0 {
		return state, false, server.ErrNoSession
	}
	state = lockState{Path: lock, Token: token, Ahead: countAhead(ctx, v, lock, token), seen: v.Applied()}
	return state, before == "", checkWrite(ctx, file) // the rules may have changed meanwhile
}

// placeOf returns the revision of a file in the queue of a lock, and the path of the file before it. The revision is store.Missing if the
// file is not there, and the path is empty if no file is before it.
func placeOf(v store.View, lock, file string) (token int64, before string) {
	_, token = v.Stat(file)
	if token <= 0 {
		return store.Missing, ""
	}
	v.LatestUpTo(token-1, lock, func(path string, _ int64) bool {
		before = path
		return false
	})
	return token, before
}

// awaitEither waits until one of two files has changed after a view, or until ctx ends. So a release wakes only the next session, and not
// the whole queue.
func (s *Server) awaitEither(ctx context.Context, v store.View, paths ...string) {
	var watches [2]*store.Watch
	for i, path := range paths {
		g, err := store.CompileGlob(path)
		if err != nil {
			return
		}
		if watches[i], err = s.cfg.Store.Watch(g, v.Applied()+1); err != nil {
			return // so much has changed that the caller looks again
		}
		defer watches[i].Close()
	}
	for ctx.Err() == nil {
		for _, w := range watches {
			if changes, err := w.Next(nil, 1); len(changes) > 0 || err != nil {
				return
			}
		}
		select {
		case <-ctx.Done():
		case <-watches[0].Ready():
		case <-watches[1].Ready():
		}
	}
}

// countAhead returns how many of the files before a place in the queue of a lock the sender of a request may see.
func countAhead(ctx context.Context, v store.View, lock string, token int64) (n int) {
	who := senderOf(ctx).who.User()
	v.LatestUpTo(token-1, lock, func(path string, _ int64) bool {
		if ok, _ := who.May(rights.Read, path); ok {
			n++
		}
		return true
	})
	return n
}

// reserveWait counts a request that may wait among the streams, until release is called. It moves the connection's deadlines.
func (s *Server) reserveWait(w http.ResponseWriter, wait time.Duration) (release func(), err error) {
	if wait == 0 {
		return func() {}, nil
	}
	if release, err = s.reserveStream(w); err != nil {
		return nil, err
	}
	conn := http.NewResponseController(w) // in tests there are no deadlines to set
	_ = conn.SetReadDeadline(time.Time{})
	_ = conn.SetWriteDeadline(time.Now().Add(wait + writeTimeout))
	return release, nil
}

// queueOf returns the places in the queue of a lock, the holder's first.
func queueOf(v sight.View, lock string) (queue []place) {
	names, err := v.Entries(lock, 0)
	if err != nil {
		return nil // there is no such directory
	}
	for name := range names {
		file := lock + "/" + name
		value, rev := v.Get(file)
		if rev <= 0 {
			continue // a directory
		}
		owner, _ := v.Get(ctl.Links + file)
		queue = append(queue, place{Session: string(owner), Token: rev, file: file, value: value})
	}
	slices.SortFunc(queue, func(a, b place) int { return cmp.Compare(a.Token, b.Token) })
	return queue
}

// showPlaces returns the first places of a queue with their values, as many as one answer can have.
func showPlaces(queue []place) []place {
	size := 0
	for i := range queue {
		if i == maxEntries || size > maxAnswer {
			return queue[:i]
		}
		queue[i].wholeValue = newWholeValue(queue[i].value)
		size += len(queue[i].value)
	}
	return queue
}

// releaseLock deletes a session's place in the queue of a lock. It succeeds if there is none.
func (s *Server) releaseLock(w http.ResponseWriter, r *http.Request) error {
	path, err := lockPath(r)
	if err != nil {
		return err
	}
	q := parseQuery(r, "session")
	name := q.session()
	if q.err != nil {
		return q.err
	}
	toDisk := s.durable.IsOn() // also if an earlier request has deleted the file a moment ago
	rev, err := s.commitSteps(r.Context(), []store.Step{{Kind: store.Del, Path: path + "/" + name + ownPlace, Rev: store.Clobber}}, toDisk)
	if err != nil {
		return server.WithoutStep(err)
	}
	writeJSON(w, http.StatusOK, written{path, rev})
	return nil
}

// lockQueue is a lock with its queue.
type lockQueue struct {
	Path    string  `json:"path"`
	Holder  *place  `json:"holder"`
	Waiting []place `json:"waiting"` // the first ones
}

// getLock sends the holder of a lock, and the queue.
func (s *Server) getLock(w http.ResponseWriter, r *http.Request) error {
	path, queue, err := s.readQueue(w, r)
	if err != nil {
		return err
	}
	lock := lockQueue{Path: path, Waiting: []place{}}
	if queue = showPlaces(queue); len(queue) > 0 {
		lock.Holder, lock.Waiting = &queue[0], queue[1:]
	}
	writeJSON(w, http.StatusOK, lock)
	return nil
}

// election is an election with its leader, if there is one.
type election struct {
	Path       string `json:"path"`
	Leader     *place `json:"leader"`
	Candidates int    `json:"candidates"`
}

// getElection sends the leader of an election.
func (s *Server) getElection(w http.ResponseWriter, r *http.Request) error {
	path, queue, err := s.readQueue(w, r)
	if err != nil {
		return err
	}
	e := election{Path: path, Candidates: len(queue)}
	if len(queue) > 0 {
		e.Leader = &showPlaces(queue[:1])[0]
	}
	writeJSON(w, http.StatusOK, e)
	return nil
}

// readQueue reads the queue of a lock. With the parameters wait and token, it waits until the holder has another token; 0
// stands for no holder.
func (s *Server) readQueue(w http.ResponseWriter, r *http.Request) (path string, queue []place, err error) {
	if path, err = lockPath(r); err != nil {
		return "", nil, err
	}
	q := parseQuery(r, "token", "wait", "local")
	known, wait := q.number("token"), q.wait()
	v, err := s.viewFor(r.Context(), q, path)
	if err != nil {
		return "", nil, err
	}
	if err := v.CheckPath(path); err != nil {
		return "", nil, err
	}
	if wait == 0 {
		queue = queueOf(v, path)
		return path, queue, searchError(v, nil)
	}
	release, err := s.reserveWait(w, wait)
	if err != nil {
		return "", nil, err
	}
	defer release()
	all, err := store.CompileGlob(path + "/*")
	if err != nil {
		return "", nil, err
	}
	var last sight.View
	err = s.awaitFiles(r.Context(), path+"/*", wait, func(v store.View) bool {
		holder := int64(0)
		last = viewOf(r.Context(), v)
		last.Place(all, 0, func(f *store.File) bool { holder = f.Rev; return false })
		return holder != known
	})
	queue = queueOf(last, path)
	if err == nil { // the rules may have changed meanwhile
		err = viewOf(r.Context(), s.cfg.Store.View()).CheckPath(path)
	}
	return path, queue, err
}

// session returns the parameter session, which is required.
func (q *query) session() string {
	name := q.values.Get("session")
	if name == "" && q.err == nil {
		q.err = errSessions
	} else if err := server.CheckSession(name); err != nil && q.err == nil {
		q.err = fmt.Errorf("session %.40q: %w", name, err)
	}
	return name
}

// wait returns the parameter wait, in seconds, at most maxWait.
func (q *query) wait() time.Duration {
	return time.Duration(min(q.number("wait"), int64(maxWait/time.Second))) * time.Second
}
