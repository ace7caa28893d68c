package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/store"
)

// serveEvents serves the page's stream.
func (rq *request) serveEvents() error {
	if crossOrigin(rq.r) {
		return forbidden("the stream is for its own page only")
	}
	return rq.serveStream(func(ctx context.Context, out frames) error {
		st := stream{store: rq.cfg.Store, server: rq.epoch, who: rq.who, user: rq.who.User(), out: out}
		st.memory = rq.place.Holder
		defer st.memory.Keep(&st, store.Kept{})
		now := rq.cfg.Store.View()
		first := hello{rq.cfg.ID, rq.cfg.Name, now.Applied(), past.HistoryBegins(now), rq.who.Name(),
			readNode(now, rq.cfg.ID).Addr, rq.who.Name() != "" && !st.user.IsAdmin(),
			st.user == rights.Reader() && rq.r.Header.Get("Authorization") != ""}
		st.out.buf = []byte("retry: 1000\n")
		if err := st.out.sendEvent("hello", "", first); err != nil {
			return err
		}
		lastID := cmp.Or(rq.r.Header.Get("Last-Event-ID"), rq.r.URL.Query().Get("last"))
		return st.run(ctx, parseID(lastID, st.epoch(), now.Applied()))
	})
}

// hello is the first event of the page's stream.
type hello struct {
	ID    string    `json:"id"`
	Name  string    `json:"name"`
	Rev   int64     `json:"rev"`
	Since time.Time `json:"since,omitzero"`
	User  string    `json:"user,omitempty"`
	Addr  string    `json:"addr,omitempty"`

	Restricted bool `json:"restricted,omitempty"` // The client is a named user, and not an administrator.
	Reader     bool `json:"reader,omitempty"`     // The client has logged in with the secret that only reads.
}

// parseID reads the id of a rev event, "revision@epoch", or a revision alone, which cannot be
// checked and is trusted. It returns the next revision, or 0 if the id is not from this server's
// history.
func parseID(id, epoch string, applied int64) int64 {
	digits, token, hasToken := strings.Cut(id, "@")
	rev, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || rev < 1 || rev > applied || hasToken && token != epoch {
		return 0
	}
	return rev + 1
}

// allFiles matches every file.
var allFiles, _ = store.CompileGlob("/**")

// The pace of a stream: after n files it pauses for n * restPerFile, but at least minRest and at most
// maxRest.
const (
	minRest     = 50 * time.Millisecond
	maxRest     = 500 * time.Millisecond
	restPerFile = 50 * time.Microsecond
	beatEvery   = 10 * time.Second
	nextMax     = 1024 // events taken from the store at once
)

// treeTimeout is how long a browser may take to receive the whole tree. Meanwhile the stream keeps
// that tree and its history in memory.
const treeTimeout = 5 * time.Minute

var (
	errSlow   = errors.New("the browser did not read the tree in time")
	errRights = errors.New("the permissions of the user have changed")
)

// stream sends one browser the tree and then its changes, as far as its user may see them.
type stream struct {
	store  *store.Store
	server string // Server.epoch, the random token in this server's event ids
	who    *rights.Login
	user   *rights.User // the permissions that filtered the tree which the browser has
	out    frames
	memory *api.Holder
}

// epoch returns the token for the stream's event ids. It differs between servers and between sets of
// permissions, so that a browser never resumes with a tree that was sent under other conditions.
func (st *stream) epoch() string {
	switch st.user {
	case nil:
		return st.server
	case rights.Reader():
		return st.server + "-reader"
	}
	return fmt.Sprintf("%s-%s-%d", st.server, st.user.Name, st.user.LatestRev())
}

// run sends until ctx ends or a write fails. It begins with the changes of revision from, or with
// the whole tree if from is 0. Whenever the next change is no longer kept, or the rights of the
// user have changed, it sends the whole tree instead.
func (st *stream) run(ctx context.Context, from int64) error {
	for {
		if from == 0 {
			rev, err := st.sendTree(ctx)
			if err != nil {
				return err
			}
			from = rev + 1
		}
		err := st.sendChanges(ctx, from)
		if !errors.Is(err, store.ErrTooLate) && !errors.Is(err, errRights) {
			return err
		}
		from = 0
	}
}

// sendTree sends the whole tree, and returns its revision.
func (st *stream) sendTree(ctx context.Context) (rev int64, err error) {
	all, end := st.store.View(), time.Now().Add(treeTimeout)
	if st.user = st.who.User(); st.user == rights.Nobody() {
		return 0, rights.ErrDenied
	}

	st.memory.Keep(st, st.store.KeptByView(all))
	if err := st.out.sendEvent("reset", "", 0); err != nil {
		return 0, err
	}
	v, sent := visible.New(ctx, all, st.user), 0
	for after := ""; ; {
		var files int
		if files, after, err = st.sendTreePart(ctx, v, all, after, end); err != nil {
			return 0, err
		}
		if sent += files; after == "" {
			return v.Applied(), st.endFiles(ctx, v.Applied(), sent)
		}
	}
}

// sendTreePart waits for a turn, encodes about maxAnswer bytes of the files of v that follow the path after, and
// sends them by the deadline. It returns their number, and the path of the last one if more files can follow. all is
// the same state as v.
func (st *stream) sendTreePart(
	ctx context.Context, v visible.View, all store.View, after string, deadline time.Time,
) (files int, last string, err error) {
	inTime, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	turn, err := st.memory.AwaitTurn(inTime, maxAnswer+4*chunk)
	if err != nil {
		return 0, "", err
	}
	defer turn.End()

	var part pieces
	out := frames{pool: st.out.pool, write: func(p []byte) error { _, err := part.Write(p); return err }}
	v.Search(store.Search{Glob: allFiles, After: after}, func(one *store.File) bool {
		listed := newStreamFile(one)
		listed.addTime(all)
		out.addFile(listed)
		if files++; part.length >= maxAnswer {
			last = one.Path
		}
		return last == ""
	})
	if err := cmp.Or(out.flush(), ctx.Err()); err != nil {
		return 0, "", err
	}
	turn.Built(part.size())
	return files, last, part.drain(func(piece []byte) error {
		if !time.Now().Before(deadline) {
			return errSlow
		}
		return st.out.write(piece)
	})
}

// endFiles tells the page that the files so far make up the tree at a revision. Then it pauses, for a
// time that grows with the number of files sent.
func (st *stream) endFiles(ctx context.Context, rev int64, sent int) error {
	st.memory.Keep(st, store.Kept{})
	if err := st.out.sendRev(rev, st.epoch()); err != nil {
		return err
	}
	wait.Sleep(ctx, min(max(time.Duration(sent)*restPerFile, minRest), maxRest))
	return ctx.Err()
}

// sendChanges sends all changes, beginning with those of revision from. It ends with ctx, a failed
// write, store.ErrTooLate, or errRights if the user's permissions change.
func (st *stream) sendChanges(ctx context.Context, from int64) error {
	w, err := api.Watch(st.store, allFiles, from)
	if err != nil {
		return err
	}
	defer w.Close()
	beat := time.NewTicker(beatEvery)
	defer beat.Stop()

	b := newBatch(from - 1)
	var events []store.Event
	for err == nil {
		if events, err = st.fillBatch(b, w, events); err != nil {
			break
		}
		if sent := len(b.changes); sent > 0 {
			st.memory.Keep(st, w.KeptBy(b.changes))
			st.out.addChanges(b.changes)
			b.reset()
			err = st.endFiles(ctx, b.rev, sent)
			beat.Reset(beatEvery)
			continue
		}

		select {
		case <-w.Ready():
		case <-st.user.Replaced():
			err = errRights
		case <-beat.C:
			err = st.out.sendEvent("beat", "", 0)
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}

// fillBatch adds the available changes to b until it is full. It returns buf for reuse, or
// errRights.
func (st *stream) fillBatch(b *batch, w *store.Watch, buf []store.Event) ([]store.Event, error) {
	for len(b.changes) < maxBatch {
		events, err := w.Next(buf[:0], nextMax)
		if err != nil {
			return nil, err
		}
		buf = events
		if len(events) == 0 {
			break
		}
		// The permissions must be compared after the changes were read: see rights.Users.Change.
		if st.who.User() != st.user {
			return nil, errRights
		}
		b.addEvents(visible.Events(st.user, allFiles, events))
		clear(events) // releases the values
	}
	return buf, nil
}

// maxBatch is the number of files at which a batch is full. Further changes go into the next batch.
const maxBatch = 16384

// batch holds the changes since the last batch, and only the latest change of each file.
type batch struct {
	changes []store.Event
	at      map[string]int // index into changes, by path
	rev     int64          // the batch includes every change up to this revision
}

func newBatch(rev int64) *batch {
	return &batch{at: map[string]int{}, rev: rev}
}

// addEvents adds the next changes of the history.
func (b *batch) addEvents(events []store.Event) {
	for _, ev := range events {
		if i, ok := b.at[ev.Path]; ok {
			b.changes[i] = ev
		} else {
			b.at[ev.Path] = len(b.changes)
			b.changes = append(b.changes, ev)
		}
		b.rev = ev.Seqn
		if ev.More { // more changes of this revision follow
			b.rev--
		}
	}
}

// reset empties b for the next changes. It does not keep large buffers.
func (b *batch) reset() {
	if len(b.changes) > maxBatch/16 {
		b.changes, b.at = nil, map[string]int{}
		return
	}
	clear(b.changes) // releases the values
	b.changes = b.changes[:0]
	clear(b.at)
}
