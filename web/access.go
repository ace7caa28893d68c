package web

import (
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// pageHeaders returns the headers for an answer that a browser may show or embed.
func pageHeaders() [5]struct{ name, value string } {
	return [...]struct{ name, value string }{
		{"Content-Security-Policy", policy},
		{"X-Frame-Options", "DENY"},
		{"Referrer-Policy", "no-referrer"},
		{"Cross-Origin-Opener-Policy", "same-origin"},
		{"Cross-Origin-Resource-Policy", "same-origin"},
	}
}

// route is the endpoint of all requests. It sets the security headers, checks the host and the
// sender, and passes the request on to the endpoint of its address. Health checks that reveal only
// yes or no need neither a certificate nor a secret.
func (rq *request) route() error {
	h := rq.w.Header()
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	for _, header := range pageHeaders() {
		h.Set(header.name, header.value)
	}

	rq.place = rq.newPlace()
	defer rq.limits.EndRequest(rq.place)

	switch path := rq.r.URL.Path; {
	case !rq.isForOwnHost():
		rq.countRequest()
		return errHost
	case path == "/livez":
		rq.limits.BeginMonitoring(rq.place)
		rq.countRequest()
		return rq.serveLive()
	case path == "/readyz" && !rq.isVerbose():
		rq.limits.BeginMonitoring(rq.place)
		rq.countRequest()
		return rq.serveReady()
	}

	// This check precedes authentication, because a superseded cluster may not know the client's secret.
	forced, err := rq.checkForced()
	if err != nil {
		rq.countRequest()
		return err
	}
	if err := rq.authenticate(); err != nil {
		return err
	}
	rq.who.Hold()
	defer rq.who.Release()
	rq.setFailoverHeaders(h)
	if forced != "" {
		h.Set(forcedHeader, forced)
	}
	h.Set(nodeHeader, rq.cfg.ID)
	rq.setSickHeader(h)
	// Admission follows authentication, so that unauthenticated clients cannot use up the limits.
	if err := rq.admit(); err != nil {
		return err
	}
	rq.setCrowdedHeader(h)
	admitted := rq.r.WithContext(context.WithValue(rq.ctx, admittedKey{}, rq))
	admitted.URL = asOneName(*admitted.URL)
	rq.mux.ServeHTTP(rq.w, admitted)
	return nil
}

// isForOwnHost reports whether the request uses a name of this node. The certificate is asked each
// time, since it can be replaced.
func (rq *request) isForOwnHost() bool {
	return rq.hosts.Allows(rq.r.Host) || rq.cfg.Keys != nil && rq.cfg.Keys.Names((&url.URL{Host: rq.r.Host}).Hostname())
}

// nodeHeader has the node's id. It tells a client behind a load balancer that a new connection has
// reached the same node again.
const nodeHeader = "Doozer-Node"

// clusterHeader is sent with the refusal of a secret, and has the cluster's original id, from before any
// recovery. A mirror can thus tell that it has reached another cluster, and keep its saved copy.
const clusterHeader = "Doozer-Cluster"

// authenticate finds out who the sender is. It returns an error unless the sender has shown a
// certificate, where one is required, and may read some files. That holds for the whole page,
// including the empty frame, so that a browser asks for the secret once, and sends it with every
// later request.
func (rq *request) authenticate() error {
	defer rq.countRequest()
	if rq.cfg.Keys != nil && rq.cfg.ClientKeys {
		if err := rq.cfg.Keys.Client(rq.r.TLS); err != nil {
			rq.noteFailedLogin(err)
			return forbidden(err.Error())
		}
	}

	if rq.who = rq.identify(); access.LevelOf(rq.who.User()) < access.Read {
		if rq.r.Header.Get("Authorization") != "" {
			rq.noteFailedLogin(nil)
			rq.w.Header().Set(clusterHeader, lineage.Of(rq.cfg.Store.View()).Root)
		}
		return rq.denyAccess()
	}
	if _, password, _ := rq.r.BasicAuth(); rq.cfg.Secrets.IsOld([]byte(password)) {
		rq.cfg.Counts.OldSecrets.Add(1)
		rq.cfg.Warn("a client presented a secret that is being rotated", "client", rq.r.RemoteAddr, "by", "HTTP")
	}
	return nil
}

// identify returns who the sender of a request is. Without a secret, the sender is anonymous. Otherwise
// the password of HTTP basic authentication is a secret of the cluster, with any name, or that of the
// user with this name. With a wrong password, the sender may do nothing, not even what anonymous clients
// may. The verb ACCESS also refuses a wrong secret.
func (rq *request) identify() *rights.Login {
	if rq.r.Header.Get("Authorization") == "" {
		return rq.cfg.Secrets.Anybody(rq.users)
	}
	name, password, ok := rq.r.BasicAuth()
	if !ok {
		return rights.AsNobody()
	}

	if isForMonitors(rq.r.URL.Path) && rq.cfg.Secrets.IsForMetrics([]byte(password)) {
		return rights.AsReader()
	}

	users := rq.users
	who, ok := rq.cfg.Secrets.Identify(users, []byte(password))
	if !ok {
		who, _ = rq.cfg.Secrets.Identify(users, []byte(name+":"+password))
	}
	return who
}

// isForMonitors reports whether the metrics secret grants access to a URL path. None of these routes
// shows a file.
func isForMonitors(path string) bool {
	return path == "/metrics" || path == "/v1/health" || path == "/readyz"
}

// basicChallenge makes a browser ask its user for a secret.
const basicChallenge = `Basic realm="doozer", charset="UTF-8"`

// noPromptHeader asks for a refusal without basicChallenge. A browser holds back an answer with a challenge
// while it asks its user, so a page could not tell a refused login from a silent node.
const noPromptHeader = "Doozer-No-Prompt"

// isPageStream reports whether the page asks for its stream. An EventSource cannot send noPromptHeader, and would
// make the browser ask for a password at each of its attempts.
func isPageStream(r *http.Request) bool {
	return r.URL.Path == "/events" && r.Header.Get("Accept") == "text/event-stream"
}

var errReader = permissionError(http.StatusForbidden, "this client may only read")

var errOnlyMetrics = permissionError(http.StatusUnauthorized,
	"this secret allows only /metrics, /v1/health and /readyz")

// denyAccess returns the error for a request that the sender's secret does not allow. Status 401 makes a
// browser ask for another secret. A named user gets 403 instead: the password was right, and the user's
// rules deny the request. So does a reader with noPromptHeader, because a browser forgets its password after
// each status 401.
func (rq *request) denyAccess() error {
	switch {
	case rq.who.Name() != "":
		return errRules
	case rq.r.Header.Get(noPromptHeader) != "" && access.LevelOf(rq.who.User()) >= access.Read:
		return errReader
	case rq.r.Header.Get(noPromptHeader) == "" && !isPageStream(rq.r):
		rq.w.Header().Set("WWW-Authenticate", basicChallenge)
	}
	switch _, password, _ := rq.r.BasicAuth(); {
	case rq.cfg.Secrets.IsForMetrics([]byte(password)):
		return errOnlyMetrics
	case password != "" && rq.who.User() == rights.Reader():
		return errOnlyReads
	}
	return errPermission
}

// requireVerb wraps an endpoint in its access checks: the sender needs the access level that verb
// requires, and a browser may send requests from this server's own page only.
func requireVerb(verb proto.Request_Verb, serve endpoint) endpoint {
	own := http.NewCrossOriginProtection() // This check allows all reads, so crossOrigin is needed too.
	return func(rq *request) error {
		switch {
		case crossOrigin(rq.r) || own.Check(rq.r) != nil:
			return errForeign
		case !access.LevelOf(rq.who.User()).Allows(verb):
			return rq.denyAccess()
		}
		if err := checkNoBody(verb, rq.r); err != nil {
			writeError(rq.w, err)
			return nil
		}
		return serve(rq)
	}
}

// requireFigures returns the endpoint for a handler whose answers have figures about the whole tree.
func requireFigures(h http.Handler) endpoint {
	return requireUser((*rights.User).SeesFigures, errFigures, h)
}

// requireWholeTree returns the endpoint for a handler that only the readers of all files may use.
func requireWholeTree(h http.Handler) endpoint {
	return requireUser(func(u *rights.User) bool { return u.ListsAll("/") }, errWholeTree, h)
}

func requireUser(isAllowed func(*rights.User) bool, refusal error, h http.Handler) endpoint {
	return func(rq *request) error {
		if !isAllowed(rq.who.User()) {
			return refusal
		}
		h.ServeHTTP(rq.w, rq.r)
		return nil
	}
}

// requireLocal lets a request through if it comes from this machine, but not from another site's
// page in a browser here. Profiling costs time, and a single <img> could start it.
func requireLocal(serve endpoint) endpoint {
	return func(rq *request) error {
		switch {
		case !rq.remoteHost().IsLoopback():
			return forbidden("profiles are for this machine only")
		case crossOrigin(rq.r) || maybeEmbedded(rq.r):
			return forbidden("profiles are not for pages of other sites; open them in a browser by way of http://localhost, or use curl or go tool pprof")
		}
		return serve(rq)
	}
}

// remoteHost returns the IP address of the sender, or the zero Addr if it has none.
func (rq *request) remoteHost() netip.Addr {
	from, _ := netip.ParseAddrPort(rq.r.RemoteAddr)
	return from.Addr().Unmap()
}

// crossOrigin reports whether the browser says that a page of another origin sent the request.
// Browsers send Sec-Fetch-Site over HTTPS and to localhost. They send Origin everywhere, with
// cross-origin requests whose answer a script could read.
func crossOrigin(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "same-origin", "none":
		return false
	case "":
	default:
		return true
	}
	origin := r.Header.Get("Origin")
	if origin == "" {
		return false
	}
	u, err := url.Parse(origin)
	return err != nil || !strings.EqualFold(u.Host, r.Host)
}

// maybeEmbedded reports whether a page of another site may have caused a request although the
// browser does not say so. Browsers omit Sec-Fetch-Site over plain HTTP unless the host is
// localhost, and they omit Origin for images. The User-Agent reveals such a request: a page cannot
// change it, nor make another program send the request.
func maybeEmbedded(r *http.Request) bool {
	return r.Header.Get("Sec-Fetch-Site") == "" &&
		(r.Header.Get("Referer") != "" || strings.HasPrefix(r.UserAgent(), "Mozilla/"))
}

// allowed is the answer of /v1/access: the sender's permissions for a path.
type allowed struct {
	Path  string `json:"path"`
	User  string `json:"user,omitempty"` // the name of the sender, if it is a user
	Read  bool   `json:"read"`
	Write bool   `json:"write"`

	WriteSome bool `json:"writeSome,omitempty"` // the sender may write some files below the directory
}

// serveAccess answers whether the sender may read and write the file at a path, if there is one. With
// the URL parameter "below", the answer is about all files below that directory.
func (rq *request) serveAccess() error {
	path, q := rq.parsePath("below")
	switch isBelow := q.flag("below"); {
	case q.err != nil:
		return q.err
	case isBelow:
		readsAll := rq.who.User().Below(path) == rights.Everywhere
		return rq.send(allowed{path, rq.who.Name(), readsAll, rq.mayDeleteDir(path), rq.who.User().WritesBelow(path)})
	}
	return rq.send(allowed{path, rq.who.Name(), rq.may(rights.Read, path), rq.may(rights.Write, path), false})
}

// serveRules answers with the sender's own rules.
func (rq *request) serveRules() error { return rq.send(rq.who.User().Describe()) }

// mayDeleteDir reports whether the sender may delete a whole directory. It runs the permission check of
// the real write, without writing.
func (rq *request) mayDeleteDir(dir string) bool {
	if rq.who.User().IsAdmin() {
		return true
	}
	mutation, err := store.EncodeTxn([]store.Step{{Kind: store.DelRange, Path: dir, Rev: store.Clobber}})
	return err == nil && rights.NewGuardedWrite(rq.who).Decide(rq.cfg.Store.View(), mutation) == nil
}
