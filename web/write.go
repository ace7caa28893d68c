package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// written is the answer to a write.
type written struct {
	Path string `json:"path,omitempty"`
	Rev  int64  `json:"rev"`
}

// putFile serves PUT of a file: the body is its new value.
func (s *Server) putFile(w http.ResponseWriter, r *http.Request) error {
	return s.writeFile(w, r, func() (st store.Step, err error) {
		st.Kind = store.Set
		st.Value, err = s.readBody(w, r, store.LargestValue)
		return st, err
	})
}

// deleteFile serves DELETE of a file, or with the parameter recurse of a directory. Like the verb DEL, it succeeds if there is none.
func (s *Server) deleteFile(w http.ResponseWriter, r *http.Request) error {
	return s.writeFile(w, r, func() (store.Step, error) { return store.Step{Kind: store.Del}, nil })
}

// deletedDir is the answer to the deletion of a directory.
type deletedDir struct {
	written
	Files *int `json:"files,omitempty"` // how many were deleted; nil if the history is too short to tell
}

// deleteDir deletes all files below a directory at one revision.
func (s *Server) deleteDir(w http.ResponseWriter, r *http.Request, path string, toDisk bool) error {
	switch {
	case path == "/" || ctl.Contains(path):
		return badRequest("neither the root nor a directory of the cluster itself can be deleted")
	case len(r.Header.Values("If-Match"))+len(r.Header.Values("If-None-Match")) > 0:
		return badRequest("the deletion of a directory takes no header with a condition: use the steps compare-range and del-range of /v1/txn")
	}
	all, err := store.CompileGlob(path + "/**")
	if err != nil {
		return err
	}
	v, err := s.viewFor(r.Context(), new(query), path)
	if err != nil {
		return err
	}
	if _, rev := v.Stat(path); rev > 0 {
		return store.ErrNotDir
	}
	rev, err := s.commitSteps(r.Context(), []store.Step{{Kind: store.DelRange, Path: path, Rev: store.Clobber}}, toDisk)
	if err != nil {
		return server.WithoutStep(err)
	}
	answer := deletedDir{written: written{path, rev}}
	if before, err := s.cfg.Store.At(rev - 1); err == nil {
		answer.Files = new(viewOf(r.Context(), before).Count(store.Search{Glob: all}))
	}
	writeJSON(w, http.StatusOK, answer)
	return nil
}

// writeFile applies step to the request's file if the request's condition holds.
func (s *Server) writeFile(w http.ResponseWriter, r *http.Request, step func() (store.Step, error)) error {
	path, err := filePath(r)
	if err != nil {
		return err
	}
	q := parseQuery(r, "durable", "session", "ttl", "recurse")
	toDisk, session, lifetime, recurse := q.flag("durable"), q.values.Get("session"), q.lifetime("ttl"), q.flag("recurse")
	if session != "" {
		session = q.session()
	}
	switch {
	case q.err != nil:
		return q.err
	case recurse && r.Method != http.MethodDelete:
		return badRequest("only a DELETE takes recurse")
	case recurse && (session != "" || lifetime > 0):
		return errOnlyPut
	case recurse:
		return s.deleteDir(w, r, path, toDisk)
	}
	steps, err := writeCondition(r.Header, path)
	if err != nil {
		return err
	}
	st, err := step()
	if err != nil {
		return err
	}
	st.Path, st.Rev = path, store.Clobber
	write, err := fileSteps(st, session, lifetime)
	if err != nil {
		return err
	}
	rev, err := s.commitSteps(r.Context(), append(steps, write...), toDisk)
	if err != nil && session != "" {
		return server.EphemeralError(err, len(steps))
	} else if err != nil {
		return server.WithoutStep(err)
	}
	if st.Kind == store.Set {
		w.Header().Set("ETag", etagOf(rev))
	}
	writeJSON(w, http.StatusOK, written{path, rev})
	return nil
}

var errOnlyPut = badRequest("only a PUT takes a session or a ttl")

// fileSteps returns the steps that write a file. The file can belong to a session, or have a lifetime.
func fileSteps(st store.Step, session string, lifetime time.Duration) ([]store.Step, error) {
	switch {
	case session == "" && lifetime == 0:
		return []store.Step{st}, nil
	case st.Kind == store.Del:
		return nil, errOnlyPut
	case session != "" && lifetime > 0:
		return nil, badRequest("a file has a session or a ttl, not both")
	case session != "":
		return server.EphemeralSteps(st.Path, st.Value, st.Rev, session), nil
	}
	return server.LimitedSteps(st.Path, st.Value, st.Rev, lifetime), nil
}

// commitSteps makes the cluster apply all steps, or none. With toDisk it returns when that is durable.
func (s *Server) commitSteps(ctx context.Context, steps []store.Step, toDisk bool) (rev int64, err error) {
	if s.cfg.Store.View().Format() > 0 {
		addOrigin(ctx, steps)
	}
	mutation, err := store.EncodeTxn(steps)
	if err != nil {
		return 0, err
	}
	if s.cfg.Node == nil {
		return 0, server.ErrReadonly
	}
	need, err := s.durable.NeedOfWrite(mutation, toDisk)
	if err != nil {
		return 0, err
	}
	rev, err = s.commitAs(ctx, senderOf(ctx).who, mutation)
	if rev > 0 {
		err = s.awaitDurable(ctx, rev, err, need)
	}
	if err != nil && ctx.Err() != nil {
		err = server.ErrOutcomeUnknown
	}
	return rev, err
}

// Limits on request bodies, and the memory budget for large ones.
const (
	smallBody  = 64 << 10         // bodies up to this size do not count
	bodyCopies = 4                // copies of a body in memory at most, until its request is answered
	bodyWait   = 15 * time.Second // how long a body waits for its share of the budget

	smallestBody = 16 // bytes of a body that show whether it means anything
)

var errBodies = &httpError{http.StatusServiceUnavailable, proto.Response_READONLY, "too many large requests are under way; try again, or ask another node"}

// reserveBody waits until there is memory for a request's body. most is the limit on its length in bytes.
func (s *Server) reserveBody(w http.ResponseWriter, r *http.Request, most int64) error {
	if r.ContentLength >= 0 {
		most = r.ContentLength
	}
	if most <= smallBody {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), bodyWait)
	defer cancel()
	release, err := s.cfg.Bulk.Reserve(ctx, bodyCopies*int(most))
	if err != nil {
		w.Header().Set("Retry-After", "5")
		return errBodies
	}
	context.AfterFunc(r.Context(), release)                                        // when the request is answered
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(readTimeout)) // the client did not cause the wait; in tests there is no deadline to set
	return nil
}

// readBody reads a request's body, and refuses one that is longer than most bytes.
func (s *Server) readBody(w http.ResponseWriter, r *http.Request, most int64) ([]byte, error) {
	for _, name := range []string{"Content-Encoding", "Content-Range"} {
		if r.Header.Get(name) != "" {
			return nil, &httpError{http.StatusUnsupportedMediaType, proto.Response_OTHER, name + " is not understood: send the bytes as they are, and all of them"}
		}
	}
	if r.ContentLength > most {
		return nil, store.ErrValueTooLarge
	}
	if err := s.reserveBody(w, r, most); err != nil {
		return nil, err
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, most))
	if large := (*http.MaxBytesError)(nil); errors.As(err, &large) {
		return nil, store.ErrValueTooLarge
	}
	if err != nil {
		return nil, badRequest(fmt.Sprintf("the body cannot be read: %v", err))
	}
	return body, nil
}

// checkNoBody returns an error if a request has a body that its endpoint does not read. Its sender expects that the body counts, as with
// curl -d lease=20. An empty JSON object means nothing, and some libraries always send one.
func checkNoBody(verb proto.Request_Verb, r *http.Request) error {
	switch verb {
	case proto.Request_SET, proto.Request_TXN, proto.Request_ESET:
		return nil
	}
	if r.Body == nil || r.Body == http.NoBody {
		return nil
	}
	begin, err := io.ReadAll(io.LimitReader(r.Body, smallestBody))
	if err != nil {
		return badRequest(fmt.Sprintf("the body cannot be read: %v", err))
	}
	switch strings.TrimSpace(string(begin)) {
	case "", "{}", "null":
		return nil
	}
	return badRequest("this request takes no body: put its parameters into the URL, as in ?name=value")
}

// etagOf returns a file's entity tag: its revision, which no other value of the file ever had.
func etagOf(rev int64) string { return `"` + strconv.FormatInt(rev, 10) + `"` }

// writeCondition returns the condition of a write: a check of its file, or none. A condition that cannot be checked is
// an error, because a write that ignored it could overwrite another client's change.
func writeCondition(h http.Header, path string) ([]store.Step, error) {
	match, none := h.Values("If-Match"), h.Values("If-None-Match")
	check := store.Step{Kind: store.Check, Path: path}
	switch {
	case len(match)+len(none) == 0:
		return nil, nil
	case len(match)+len(none) > 1:
		return nil, badRequest("a write takes one If-Match or one If-None-Match")
	case len(none) == 1 && none[0] != "*":
		return nil, badRequest("If-None-Match of a write has to be *")
	case len(none) == 1:
		check.Rev = store.Missing
	case match[0] == "*":
		check.Rev = store.Clobber
	default:
		rev, err := strconv.ParseInt(strings.Trim(match[0], `"`), 10, 64)
		if err != nil || rev < 1 || match[0] != etagOf(rev) {
			return nil, badRequest(`If-Match has to be *, or one revision in quotes, as "41"`)
		}
		check.Rev = rev
	}
	return []store.Step{check}, nil
}
