package web

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

var (
	errPermission = permissionError(http.StatusUnauthorized,
		"the password is a secret of the cluster, with any user name, or that of a user")
	errOnlyReads = permissionError(http.StatusUnauthorized, "this secret allows only reads")
	errPanic     = otherError(http.StatusInternalServerError, "internal error; the node's log has the details")
	errHost      = forbidden("this host name is not allowed; ask by IP address, or add the name to the node's certificate or its setting hosts")
	errRules     = permissionError(http.StatusForbidden, "the rules of the user do not allow this")
	errForeign   = forbidden("pages of other origins may not ask for this")
	errFigures   = permissionError(http.StatusForbidden,
		"this describes the whole tree, so the user needs the permission monitor; "+
			"Prometheus can use DOOZER_METRICS_SECRET instead")
	errWholeTree = permissionError(http.StatusForbidden, "this describes the whole tree, so the user needs the rule read /**")
)

// newError returns an error that only HTTP has. All others are in the table of package api.
func newError(status int, code proto.Response_Err, detail string) error {
	return &api.Problem{Code: code, Detail: detail, Status: status}
}

func otherError(status int, detail string) error {
	return newError(status, proto.Response_OTHER, detail)
}

// permissionError returns the error for a sender whose secret does not allow a request.
func permissionError(status int, why string) error {
	return api.WithReason(proto.ReasonDenied,
		&api.Problem{Code: proto.Response_OTHER, Detail: proto.DetailDenied + "; " + why, Status: status})
}

// forbidden returns the error for a request that its sender may not make.
func forbidden(detail string) error { return otherError(http.StatusForbidden, detail) }

// badRequest returns the error for an invalid request. It formats as fmt.Sprintf does.
func badRequest(format string, args ...any) error {
	return otherError(http.StatusBadRequest, fmt.Sprintf(format, args...))
}

// problem is an error as a JSON object.
type problem struct {
	Error  string `json:"error"` // the error code's name in the protocol
	Detail string `json:"detail,omitempty"`
	Reason string `json:"reason,omitempty"` // a code for the cause, more specific than Error: see proto.Reason

	status int
}

// problemOf returns an error in the form that the client receives.
func problemOf(err error) problem {
	p, reason := api.Describe(err)
	if bad, ok := errors.AsType[*store.PathError](err); ok && p.Detail != "" { // only the number of a step
		p.Detail += ": " + bad.Error()
	}
	return problem{p.Code.String(), cmp.Or(p.Detail, err.Error()), string(reason), p.Status}
}

// writeError sends an error as JSON.
func writeError(w http.ResponseWriter, err error) {
	p := problemOf(err)
	writeJSON(w, p.status, p)
}

// refuseRequest answers a request with an error: JSON below /v1, and text elsewhere. In place of status
// 503, an EventSource is asked to reconnect.
func refuseRequest(w http.ResponseWriter, r *http.Request, why error) {
	p := problemOf(why)
	switch {
	case p.status == http.StatusServiceUnavailable && isEventSource(r):
		askToReconnect(w, p.Detail)
	case isAPI(r):
		writeError(w, why)
	default:
		http.Error(w, p.Detail, p.status)
	}
}

const jsonType = "application/json"

// writeJSON sends v as JSON.
func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", jsonType)
	encodeJSON(wholeBody{w, status}, v)
}

// encodedJSON is an answer that is JSON already.
type encodedJSON []byte

func encodeJSON(w io.Writer, v any) {
	if text, ok := v.(encodedJSON); ok {
		_, _ = w.Write(text)
		return
	}
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(v) // Encode calls Write once, as wholeBody needs. An error means that the client is gone.
}

// wholeBody sends a single write as the answer, with its length. In HTTP/1.0, which nginx speaks to
// nodes, an answer without a length ends with its connection, so a cut one would pass as whole.
type wholeBody struct {
	w      http.ResponseWriter
	status int
}

// Write implements io.Writer.
func (b wholeBody) Write(p []byte) (int, error) {
	if len(p) > maxUnchunked {
		b.w.Header().Set("Content-Length", strconv.Itoa(len(p)))
	}
	b.w.WriteHeader(b.status)
	return b.w.Write(p)
}

// maxUnchunked is a size up to which net/http adds the length itself, without an allocation.
const maxUnchunked = 1024

// isAPI reports whether a request is for the API, where every error is JSON.
func isAPI(r *http.Request) bool { return r.URL.Path == "/v1" || strings.HasPrefix(r.URL.Path, "/v1/") }

// completeAnswers ensures that every request gets a complete answer, even after a panic. Below /v1
// an error is sent as JSON.
func (s *Server) completeAnswers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a := &answer{ResponseWriter: w, conn: connOf(r), api: isAPI(r)}
		defer func() {
			why := recover()
			if why == nil {
				return
			}
			if why != http.ErrAbortHandler {
				s.logPanic(r.URL.Path, why)
			}
			if a.begun || why == http.ErrAbortHandler {
				panic(http.ErrAbortHandler) // the client must notice that the answer is incomplete
			}
			refuseRequest(a, r, errPanic)
		}()
		begun := time.Now()
		next.ServeHTTP(a, r)
		if a.refused {
			discardBody(w, r, begun)
		}
	})
}

func (s *Server) logPanic(path string, why any) {
	s.cfg.Log.Error("web: a request ended in a panic",
		"path", path, "why", fmt.Sprint(why), "stack", string(debug.Stack()))
}

// answer is a ResponseWriter that replaces the errors of net/http, which are text or have no body,
// with JSON.
type answer struct {
	http.ResponseWriter
	conn     *conn // nil if another HTTP server has accepted the connection
	api      bool
	begun    bool
	refused  bool
	replaced bool // JSON has replaced the body, so later writes are dropped
}

// Unwrap lets http.ResponseController find the original ResponseWriter.
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (a *answer) WriteHeader(status int) {
	a.begun, a.refused = true, status >= 400
	if !a.api || status < 400 || a.Header().Get("Content-Type") == jsonType {
		a.ResponseWriter.WriteHeader(status)
		return
	}
	a.replaced = true
	a.Header().Del("Content-Length")
	a.Header().Set("Cache-Control", "no-store") // http.ServeContent removes this header on errors.
	writeError(a.ResponseWriter, errorOfStatus(status))
}

// Write implements http.ResponseWriter.
func (a *answer) Write(p []byte) (int, error) {
	a.begun = true
	if a.replaced {
		return len(p), nil
	}
	a.conn.meter().Sent.Add(int64(len(p)))
	return a.conn.writeCounted(p, a.ResponseWriter.Write)
}

// errorOfStatus returns the error that net/http means by a status.
func errorOfStatus(status int) error {
	switch status {
	case http.StatusNotFound, http.StatusMethodNotAllowed:
		return newError(status, proto.Response_UNKNOWN_VERB, "unknown route or method: see /v1/openapi.json")
	case http.StatusPreconditionFailed:
		return newError(status, proto.Response_REV_MISMATCH,
			"the file's revision does not match the header If-Match")
	case http.StatusRequestedRangeNotSatisfiable:
		return newError(status, proto.Response_RANGE,
			"the range is outside the value; Content-Range has the value's length")
	}
	return otherError(status, strings.ToLower(http.StatusText(status)))
}
