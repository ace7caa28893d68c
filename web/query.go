package web

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/text/quantity"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// query holds a request's parameters. A number that is 0 counts as missing. err is the error of the
// first invalid parameter; check it after reading all parameters.
type query struct {
	values url.Values
	err    error
}

// mayBeEmpty has the parameters of writes that mean the same whether they are empty or missing.
var mayBeEmpty = []string{"label"}

// parseQuery reads the parameters of a request. Each known parameter may occur once. An unknown
// parameter is an error, because a typo must not count as an omission. In a write, an empty parameter is
// an error too, because it may come from a script's unset variable. In a read, it counts as missing.
func (rq *request) parseQuery(known ...string) *query { return rq.parseQueryWithList("", known...) }

// parseQueryWithList is parseQuery with a further parameter, list, that may occur several times.
func (rq *request) parseQueryWithList(list string, known ...string) *query {
	if list != "" {
		known = append(known, list)
	}
	values, err := url.ParseQuery(rq.r.URL.RawQuery)
	q := &query{values: values}
	if err != nil {
		q.fail("the query cannot be read: %v", err)
	}

	method := rq.r.Method
	reads := method == http.MethodGet || method == http.MethodHead
	for name, given := range values {
		switch isKnown := slices.Contains(known, name) || name == "api"; {
		case !isKnown && name == "rev" && (method == http.MethodPut || method == http.MethodDelete):
			q.fail("unknown parameter %q; the revision of a write is in the header If-Match", name)
		case !isKnown:
			q.fail("unknown parameter %.80q; known are %v", name, known)
		case len(given) > 1 && name != list:
			q.fail("%s is given %d times", name, len(given))
		case given[0] == "" && !reads && !slices.Contains(mayBeEmpty, name):
			q.fail("the parameter %s is empty: give it a value, or leave it out", name)
		}
	}
	q.checkAPILevel()
	return q
}

// checkAPILevel fails if the request needs a newer node. Every route takes the parameter api. A client sends it
// with a request that relies on a rule of that level, so that a node without the rule refuses the request.
func (q *query) checkAPILevel() {
	if level := q.number("api"); level > proto.APILevel {
		q.err = cmp.Or(q.err, api.WithReason(proto.ReasonOldNodes, &api.Problem{
			Code: proto.Response_OTHER, Status: http.StatusNotImplemented,
			Detail: fmt.Sprintf("the request needs api=%d, and this node has %d: upgrade the nodes first", level, proto.APILevel),
		}))
	}
}

// parseFile is parseQuery for a URL that ends with the path of a file. An invalid path is the first
// error.
func (rq *request) parseFile(known ...string) (path string, q *query) {
	path, q = "/"+rq.r.PathValue("path"), rq.parseQuery(known...)
	q.err = cmp.Or(store.CheckPath(path), q.err)
	return path, q
}

// parseFileOrParameter is parseFile for a URL that can have the path in the parameter file instead.
// A proxy resolves the names . and .. in a URL's path, and so would reach another file.
func (rq *request) parseFileOrParameter(known ...string) (path string, q *query) {
	path, q = rq.parseFile(append(known, "file")...)
	file := q.values.Get("file")
	switch {
	case file == "":
		return path, q
	case path != "/":
		q.fail("the parameter file needs the address /v1/files/, without a path")
	}
	q.err = cmp.Or(q.err, store.CheckPath(file))
	return file, q
}

// parsePath is parseQuery for a request that also has the parameter path.
func (rq *request) parsePath(known ...string) (path string, q *query) {
	q = rq.parseQuery(append(known, "path")...)
	path = q.values.Get("path")
	q.err = cmp.Or(q.err, store.CheckPath(path))
	return path, q
}

func (q *query) fail(format string, args ...any) { q.err = cmp.Or(q.err, badRequest(format, args...)) }

// number returns a parameter that is a number, at least 0.
func (q *query) number(name string) int64 {
	text := q.values.Get(name)
	if text == "" {
		return 0
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		q.fail("%s is %.40q, and has to be a number, 0 or more", name, text)
	}
	return n
}

// limit returns how many entries the answer may have, which is never more than most.
func (q *query) limit(most int) int {
	if n := q.number("limit"); n > 0 {
		return int(min(n, int64(most)))
	}
	return defaultLimit
}

// moment returns the URL parameter "at": a revision, or a time in UTC. Without the parameter, both are
// zero. If the parameter is an age, it is subtracted from now.
func (q *query) moment(now time.Time) (rev int64, at time.Time) {
	text := q.values.Get("at")
	if text == "" {
		return 0, at
	}
	if q.values.Get("rev") != "" {
		q.fail("the parameters at and rev cannot be combined")
	}

	if rev, err := strconv.ParseInt(text, 10, 64); err == nil && rev > 0 {
		return rev, at
	}
	at, err := quantity.ParsePast(text, now.UTC())
	if err != nil {
		q.fail("at: %v", err)
	}
	return 0, at
}

// flag returns a parameter that is true or false.
func (q *query) flag(name string) bool {
	switch text := q.values.Get(name); text {
	case "1", "true":
		return true
	case "", "0", "false":
	default:
		q.fail("%s is %.40q, and has to be 1 or 0", name, text)
	}
	return false
}

// lifetime returns a parameter that is the TTL of a file, or 0 if it is missing.
func (q *query) lifetime(name string) time.Duration {
	text := q.values.Get(name)
	if text == "" {
		return 0
	}
	d, err := quantity.ParseSeconds(text)
	if err == nil {
		err = ctl.CheckLifetime(d)
	}
	if err != nil {
		q.fail("%s: %v", name, err)
	}
	return d
}

// glob returns the parameter glob. If it is missing, the glob matches all files.
func (q *query) glob() store.Glob { return q.compileGlob(cmp.Or(q.values.Get("glob"), "/**")) }

// except returns the URL parameter "except", a glob of files to leave out. If it is missing, the glob
// matches nothing.
func (q *query) except() store.Glob {
	text := q.values.Get("except")
	if text == "" {
		return store.Glob{}
	}
	return q.compileGlob(text)
}

func (q *query) compileGlob(text string) store.Glob {
	g, err := store.CompileGlob(text)
	q.err = cmp.Or(q.err, err)
	return g
}

// Limits on one answer. The client requests the rest separately.
const (
	defaultLimit = 1000
	maxChanges   = 1000
	maxEntries   = 10_000
	maxWalk      = 10_000
	maxAnswer    = 1 << 20 // bytes of paths and values at which an answer ends
)

// newer returns the URL parameters of a long poll: "newer", the file's revision that the client knows,
// and "wait", the timeout. Each requires the other.
func (q *query) newer() (rev int64, wait time.Duration) {
	rev, wait = q.number("newer"), q.wait()
	switch hasRev, hasWait := q.values.Get("newer") != "", q.values.Get("wait") != ""; {
	case hasWait && !hasRev:
		q.fail("wait needs newer, the revision of the file that you know, or 0 if there was none")
	case hasRev && !hasWait:
		q.fail("newer needs wait, the time in seconds")
	case hasRev && (q.number("rev") > 0 || q.values.Get("at") != ""):
		q.fail("newer waits for the future, and rev and at read the past: give one of them")
	}
	return rev, wait
}

// session returns the parameter session, which is required.
func (q *query) session() string {
	name := q.values.Get("session")
	if name == "" {
		q.fail("name the session, as in ?session=<name>")
	} else if err := api.CheckSession(name); err != nil {
		q.err = cmp.Or(q.err, fmt.Errorf("session %.40q: %w", name, err))
	}
	return name
}

// maxWait is how long a request may wait for a change, a lock, or another holder. Proxies such as
// nginx give up after a minute by default, and the answer can need some seconds more than the wait.
const maxWait = 55 * time.Second

// wait returns the URL parameter "wait", which is given in seconds, limited to maxWait.
func (q *query) wait() time.Duration {
	return time.Duration(min(q.number("wait"), int64(maxWait/time.Second))) * time.Second
}
