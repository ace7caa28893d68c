package web

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/servingtime"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// getFile serves GET of a file, with its bytes, or of a directory, with its entries. With the URL
// parameters "newer" and "wait", it waits for another revision of a file.
func (rq *request) getFile() error {
	path, q := rq.parseFileOrParameter("at", "rev", "local", "after", "limit", "newer", "wait")
	after, limit := q.values.Get("after"), q.limit(maxEntries)
	newer, wait := q.newer()
	v, err := rq.viewOfPath(q, path)
	if err == nil && wait > 0 {
		v, err = rq.awaitNewer(path, newer, wait)
	}
	if err != nil {
		return err
	}

	value, rev := v.Get(path)
	if rev == store.Dir {
		v, err = rq.turnWithView(v, weighDir(v, path, after, limit), func() (visible.View, error) { return rq.viewOfPath(q, path) })
		if err != nil {
			return err
		}
		value, rev = v.Get(path)
	}
	switch rev {
	case store.Missing:
		return searchError(v, store.ErrNoEnt)
	case store.Dir:
		return rq.getDir(rq.endingWithClient(v), path, after, limit)
	}
	setLifetimeHeaders(rq.w.Header(), rq.lifetimesFor(q, v).Of(path, rev))
	return rq.sendBytes(value, "application/octet-stream", etagOf(rev)) // so that a browser neither shows nor runs it
}

// awaitNewer waits until the file at path has a higher revision than the client knows, or was deleted.
// The argument newer is the revision that the client knows, or 0 if the file did not exist. awaitNewer
// returns the store's state at that moment, or when the time is over.
func (rq *request) awaitNewer(path string, newer int64, wait time.Duration) (visible.View, error) {
	if err := cmp.Or(api.CheckKnownRev(rq.cfg.Store.View(), path, newer), rq.checkReached(rq.ctx, newer)); err != nil {
		return visible.View{}, err
	}
	// If a recovery has dropped the client's revision, even an older value is new to the client.
	isUndone := api.CheckSeen(rq.cfg.Store.View(), newer) != nil
	var rev int64
	v, err := rq.awaitVisible(path, path, wait, func(v visible.View) bool {
		_, rev = v.Get(path)
		return rev > newer || isUndone || rev == store.Dir || rev == store.Missing && newer > 0
	})
	if err == nil && rev == store.Dir {
		err = newError(http.StatusConflict, proto.Response_ISDIR,
			"newer is for a file, and this is a directory: /v1/watch reports the changes below it")
	}
	return v, err
}

// dir is a directory at a revision.
type dir struct {
	Path    string  `json:"path"`
	Rev     int64   `json:"rev"`
	Entries []entry `json:"entries"`
	Next    string  `json:"next,omitempty"` // the last entry of this answer, if the directory has more
}

// entry is a file, with its length in bytes and its revision, or a directory, with the number of
// its entries.
type entry struct {
	Name    string `json:"name"`
	Len     *int   `json:"len,omitempty"`
	Rev     int64  `json:"rev,omitempty"`
	Entries int    `json:"entries,omitempty"`
}

// getDir sends the entries of a directory whose names follow the name in the argument "after".
func (rq *request) getDir(v visible.View, path, after string, limit int) error {
	names, err := v.EntriesAfter(path, after)
	if err != nil {
		return searchError(v, err)
	}

	d, size := dir{Path: path, Rev: v.Applied(), Entries: []entry{}}, 0
	for name := range names {
		if n := len(d.Entries); n == limit || size > maxAnswer {
			d.Next = d.Entries[n-1].Name
			break
		}
		d.Entries = append(d.Entries, newEntry(v, path, name))
		size += len(name)
	}
	return rq.sendFound(v, d)
}

func newEntry(v visible.View, dir, name string) entry {
	if dir != "/" {
		dir += "/"
	}
	size, rev := v.Stat(dir + name)
	if rev == store.Dir {
		return entry{Name: name, Entries: size}
	}
	return entry{Name: name, Len: &size, Rev: rev}
}

// walkPart holds files that match a glob, at a revision.
type walkPart[F any] struct {
	Rev   int64  `json:"rev"`
	Files []F    `json:"files"`
	Next  string `json:"next,omitempty"` // the path after which the next request continues, if more files may follow
}

// serveWalk serves files in the order of the verb WALK. It sends only the beginning of each value,
// unless the URL parameter "values" asks for whole values, or "instances" for these and their fields.
func (rq *request) serveWalk() error {
	q := rq.parseQuery("glob", "at", "rev", "local", "after", "limit", "values", "instances")
	search := store.Search{Glob: q.glob(), After: q.values.Get("after")}
	limit, whole, parsed := q.limit(maxWalk), q.flag("values"), q.flag("instances")
	each := ofPreviews
	if whole || parsed {
		each = ofValues
	}
	v, err := rq.viewOfGlob(q, &search.Glob, func(v visible.View) int { return rq.weigh(v, each, search, limit) })
	if err != nil {
		return err
	}
	if whole || parsed {
		part := collectFiles(v, search, limit, func(f *store.File) (store.File, int) { return *f, len(f.Value) })
		return rq.sendFound(v, encodeWholeFiles(part, parsed))
	}

	_, isOneFile := search.Glob.Path()
	now, lifetimes := rq.cfg.Store.View(), rq.lifetimesFor(q, v)
	return rq.sendFound(v, collectFiles(v, search, limit, func(f *store.File) (listedFile, int) {
		found := newPageFile(f)
		if isOneFile { // Add the details if the request is for a single file. Lists omit most authors.
			found.JSON, found.OfSession = origin.ToJSON(f.Fields), isOfSession(v, f.Path)
		}
		found.addTime(now)
		return listedFile{found, lifetimes.Of(f.Path, f.Rev).ToJSON()}, min(len(f.Value), previewLen)
	}))
}

// isOfSession reports whether a file belongs to a session.
func isOfSession(v visible.View, path string) bool {
	link, _ := v.Get(ctl.Links + path)
	return ctl.SessionOfLink(string(link)) != ""
}

// collectFiles returns the first files of a search: at most limit, and none after the one that
// exceeds maxAnswer. convert returns a file for the answer, and the bytes of its value in there.
func collectFiles[F any](v visible.View, s store.Search, limit int, convert func(*store.File) (F, int)) walkPart[F] {
	part, size, last := walkPart[F]{Rev: v.Applied(), Files: []F{}}, 0, ""
	v.Search(s, func(f *store.File) bool {
		if len(part.Files) == limit || size > maxAnswer {
			part.Next = last
			return false
		}
		found, n := convert(f)
		part.Files, size, last = append(part.Files, found), size+len(f.Path)+n, f.Path
		return true
	})
	return part
}

// serveLastChange serves the revision of the latest change at or below a path.
func (rq *request) serveLastChange() error {
	q := rq.parseQuery("path")
	if err := cmp.Or(q.err, rq.syncUnless(false)); err != nil {
		return err
	}
	if err := rq.awaitPastTurn(); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(rq.ctx, journalMax)
	defer cancel()
	rev, err := api.LastChange(ctx, rq.cfg.Past, rq.durable, rq.cfg.Store, q.values.Get("path"), rq.who.User())
	if err != nil {
		return err
	}
	return rq.send(map[string]int64{"rev": rev})
}

// lifetimesFor returns the TTLs of the files that a request has found in a view. In a read of the past,
// a file has time left only if that version is still the present one.
func (rq *request) lifetimesFor(q *query, v visible.View) *servingtime.Lifetimes {
	if q.values.Has("rev") || q.values.Has("at") {
		v = rq.visible(rq.cfg.Store.View())
	}
	return v.Lifetimes(rq.cfg.Node.Now())
}

// setLifetimeHeaders sets the headers of a file that has a TTL.
func setLifetimeHeaders(h http.Header, l servingtime.Lifetime) {
	if l.Whole > 0 {
		h.Set("Doozer-Lifetime", formatSeconds(l.Whole))
		h.Set("Doozer-Time-Left", formatSeconds(l.Left))
	}
}

// formatSeconds returns a time in seconds, to the millisecond.
func formatSeconds(d time.Duration) string {
	return strconv.FormatFloat(float64(d.Milliseconds())/1000, 'f', -1, 64)
}

// listedFile is a file in a list, with the beginning of its value.
type listedFile struct {
	file
	servingtime.LifetimeJSON
}
