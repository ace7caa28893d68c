package web

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"net/http/pprof"
	"net/url"
	"path"
	"strings"

	"github.com/ha/doozer/proto"
)

// addRoutes registers the endpoints of all addresses.
func (s *Server) addRoutes() {
	add := func(pattern string, serve endpoint) {
		s.patterns = append(s.patterns, pattern)
		s.mux.Handle(pattern, s.handlerOf(serve))
	}

	add("GET /{$}", assetEndpoint("index.html"))
	assets, _ := static.ReadDir("static") // This cannot fail, since the directory is embedded.
	for _, asset := range assets {
		add("GET /static/"+asset.Name(), assetEndpoint(asset.Name()))
	}
	add("GET /events", (*request).serveEvents)

	for _, route := range s.apiRoutes() {
		add(route.pattern, requireVerb(route.verb, savingRevision(route.pattern, route.serve)))
	}

	if s.cfg.Profile { // Serve the routes that go tool pprof and go tool trace use.
		for path, serve := range map[string]http.HandlerFunc{
			"":        pprof.Index,
			"cmdline": pprof.Cmdline,
			"profile": pprof.Profile,
			"symbol":  pprof.Symbol,
			"trace":   pprof.Trace,
		} {
			add("GET /debug/pprof/"+path, requireLocal(requireWholeTree(serve)))
		}
	}
}

// savingRevision wraps the endpoint of a route, so that the journals promptly save the revision in its
// answer. In an idle cluster they would otherwise sync only every few seconds. That is the default for
// each GET, so a new route cannot forget it. For the answers to writes, see api.BeginDiskWait.
func savingRevision(pattern string, serve endpoint) endpoint {
	path, isRead := strings.CutPrefix(pattern, "GET ")
	if !isRead || keepsIdleSync(path) {
		return serve
	}
	return func(rq *request) error {
		// Request a sync of the journals before serving, since a read of the past can wait for the
		// journal.
		rq.durable.NoteSeen()
		// Request a sync of the journals afterwards too, since a request that has waited answers with a
		// later revision.
		defer rq.durable.NoteSeen()
		return serve(rq)
	}
}

// keepsIdleSync reports whether requests for a route let the journals of an idle cluster keep syncing
// only every few seconds. Other GET requests trigger a sync, because the client may use the revision in
// the answer for a read or a watch. These routes are polled even in an idle cluster, and their answers
// are not used that way.
func keepsIdleSync(path string) bool {
	switch path {
	case "/readyz", "/metrics", "/v1/cluster", "/v1/health", "/v1/stats", "/v1/clients", "/v1/access",
		"/v1/rules", "/v1/stamp", "/v1/prometheus-sd":
		return true
	}
	return false
}

// withoutQuery wraps an endpoint that takes no parameters.
func withoutQuery(serve endpoint) endpoint {
	return func(rq *request) error {
		if q := rq.parseQuery(); q.err != nil {
			return q.err
		}
		return serve(rq)
	}
}

// asOneName makes ServeMux treat a file's path as a single segment. Otherwise it would redirect
// /a//b to /a/b and /a/../b to /b, which are other files, or none.
func asOneName(address url.URL) *url.URL {
	for _, prefix := range []string{"/v1/files/", "/v1/locks/", "/v1/elections/", "/v1/drains/", "/v1/instances/"} {
		if path, ok := strings.CutPrefix(address.Path, prefix); ok {
			address.RawPath = prefix + strings.ReplaceAll(url.PathEscape(path), ".", "%2E")
		}
	}
	return &address
}

//go:embed static
var static embed.FS

// mediaTypes maps file extensions to media types. The system's table is not used, because it differs
// from machine to machine.
var mediaTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".json": jsonType,
	".svg":  "image/svg+xml",
}

// assetEndpoint serves a file of the page. Browsers cache it, but ask each time whether it has
// changed, so a new binary's page appears at once.
func assetEndpoint(name string) endpoint {
	body, err := static.ReadFile("static/" + name)
	kind, etag := mediaTypes[path.Ext(name)], fmt.Sprintf(`"%x"`, sha256.Sum256(body))
	if err != nil || kind == "" {
		panic("web: no file with a media type: " + name) // The assets are embedded, so this is a programming error.
	}
	return func(rq *request) error {
		rq.w.Header().Set("Cache-Control", "no-cache")
		return rq.sendBytes(body, kind, etag)
	}
}

// apiRoute is an endpoint that needs a permission.
type apiRoute struct {
	pattern string
	verb    proto.Request_Verb // the sender needs the access level of this verb
	serve   endpoint
}

// apiRoutes returns the endpoints of the HTTP API.
func (s *Server) apiRoutes() []apiRoute {
	return []apiRoute{
		// Only requests with ?verbose get here; route answers the others.
		{"GET /readyz", proto.Request_STATUS, (*request).serveReady},
		{"GET /metrics", proto.Request_STATUS, requireFigures(s.metricsHandler())},
		{"GET /v1/cluster", proto.Request_STATUS, withoutQuery((*request).serveCluster)},
		{"GET /v1/health", proto.Request_STATUS, withoutQuery((*request).serveHealth)},
		{"GET /v1/stats", proto.Request_STATUS, withoutQuery((*request).serveStats)},
		{"GET /v1/openapi.json", proto.Request_GET, withoutQuery(assetEndpoint("openapi.json"))},
		{"GET /v1/clients", proto.Request_CLIENTS, (*request).serveClients},
		{"GET /v1/access", proto.Request_GET, (*request).serveAccess},
		{"GET /v1/rules", proto.Request_RULES, withoutQuery((*request).serveRules)},

		{"GET /v1/files/{path...}", proto.Request_GET, (*request).getFile},
		{"PUT /v1/files/{path...}", proto.Request_SET, (*request).writeFile},
		{"DELETE /v1/files/{path...}", proto.Request_DEL, (*request).writeFile},
		{"POST /v1/txn", proto.Request_TXN, (*request).serveTxn},
		{"GET /v1/stamp", proto.Request_REV, withoutQuery((*request).serveStamp)},
		{"GET /v1/walk", proto.Request_WALK, (*request).serveWalk},
		{"GET /v1/watch", proto.Request_WATCH, (*request).serveWatch},
		{"POST /v1/watches", proto.Request_WATCH, withoutQuery((*request).serveWatches)},
		// This route needs write access, since it lists only the followers of what the sender may write.
		{"GET /v1/watchers", proto.Request_DEL, (*request).serveWatchers},
		{"POST /v1/reports", proto.Request_REPORT, withoutQuery((*request).serveReports)},
		{"GET /v1/changes", proto.Request_WATCH, (*request).serveChanges},
		{"GET /v1/last-change", proto.Request_WALK, (*request).serveLastChange},
		{"GET /v1/undo-plan", proto.Request_WALK, (*request).serveUndoPlan},
		// This route needs write access. Its verb is DEL because SET would also allow a request body.
		{"GET /v1/transfer-plan", proto.Request_DEL, (*request).serveTransferPlan},
		{"GET /v1/deletion-plan", proto.Request_WALK, (*request).serveDeletionPlan},
		{"GET /v1/search", proto.Request_WALK, (*request).serveSearch},
		{"GET /v1/export", proto.Request_WALK, (*request).serveExport},
		{"POST /v1/check-edit", proto.Request_SET, (*request).serveCheckEdit},
		{"GET /v1/services", proto.Request_WALK, (*request).serveServices},
		{"GET /v1/instances", proto.Request_WALK, (*request).listInstances},
		{"PUT /v1/instances/{path...}", proto.Request_SET, (*request).registerInstance},
		// The verb is DEL because SET would also allow a request body.
		{"POST /v1/drains/{path...}", proto.Request_DEL, (*request).drainInstances},
		{"DELETE /v1/drains/{path...}", proto.Request_DEL, (*request).undrainInstances},
		{"GET /v1/prometheus-sd", proto.Request_WALK, (*request).servePrometheusSD},

		{"GET /v1/sessions", proto.Request_WALK, (*request).listSessions},
		{"POST /v1/sessions", proto.Request_CHECKIN, (*request).beginSession},
		{"PUT /v1/sessions/{session}", proto.Request_CHECKIN, (*request).renewSession},
		{"DELETE /v1/sessions/{session}", proto.Request_CHECKIN, (*request).endSession},
		{"GET /v1/locks/{path...}", proto.Request_GET, (*request).getLock},
		{"POST /v1/locks/{path...}", proto.Request_ESET, (*request).takeLock},
		{"DELETE /v1/locks/{path...}", proto.Request_DEL, (*request).releaseLock},
		{"GET /v1/elections/{path...}", proto.Request_GET, (*request).getElection},
		{"POST /v1/elections/{path...}", proto.Request_ESET, (*request).campaign},
		{"DELETE /v1/elections/{path...}", proto.Request_DEL, (*request).releaseLock},
	}
}
