package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/load"
)

// This file says who does what: it counts requests for their clients, logs refusals, and serves the
// list of the busiest clients.

// maxClientRows limits the answer of /v1/clients.
const maxClientRows = 1000

// The peak memory for that list is that of the nodes' reports, and a row for each client of this node.
const (
	clientListBytes = 2 << 20
	clientRowBytes  = 300
)

var errOnlyMonitors = permissionError(http.StatusForbidden, "only administrators and monitors see the clients")

// serveClients answers with the busiest clients of all nodes.
func (rq *request) serveClients() error {
	switch {
	case rq.who.User().IsMonitor():
	case rq.who.Name() == "":
		return rq.denyAccess() // a browser then asks for a login
	default:
		return errOnlyMonitors
	}
	q := rq.parseQuery("by", "sort", "limit")
	by, order, limit := q.choice("by", load.Groupings()), q.choice("sort", load.Orders()), q.limit(maxClientRows)
	if q.err != nil {
		return q.err
	}

	if err := rq.awaitTurn(clientListBytes + clientRowBytes*rq.limits.Usage().Clients); err != nil {
		return err
	}
	list := rq.cfg.Node.Clients(rq.ctx)
	rows := load.Group(list.Clients, by)
	load.Sort(rows, order)
	list.Clients, list.Secrets = rows[:min(limit, len(rows))], nil
	return rq.send(list)
}

// busiestWithin is how long a health assessment waits for other nodes to report their busiest clients.
const busiestWithin = 500 * time.Millisecond

// busiestClient describes the client that dominates the cluster's load, for health.Facts.Busiest. It
// returns "" unless the sender is an administrator or a monitor.
func (rq *request) busiestClient() string {
	if !rq.who.User().IsMonitor() {
		return ""
	}
	ctx, cancel := context.WithTimeout(rq.ctx, busiestWithin)
	defer cancel()
	return load.Dominant(rq.cfg.Node.Clients(ctx))
}

// choice returns the value of a parameter, which must be in words. The default is words[0].
func (q *query) choice(name string, words []string) string {
	word := cmp.Or(q.values.Get(name), words[0])
	if !slices.Contains(words, word) {
		q.fail("%s has to be one of %s", name, strings.Join(words, ", "))
	}
	return word
}

// meter returns the load meter of a connection. c is nil if another HTTP server has accepted the
// connection; meter then returns a throwaway meter.
func (c *conn) meter() *load.Meter {
	if c == nil {
		return new(load.Meter)
	}
	return &c.counted
}

// countRequest counts the request for its sender, as far as that is known.
func (rq *request) countRequest() {
	m := connOf(rq.r).meter()
	rq.cfg.Counts.HTTP.SetUser(m, rq.who.Name())
	m.Requests.Add(1)
}

func (rq *request) auditClient(user string) audit.Client {
	return audit.Client{Addr: rq.r.RemoteAddr, Port: load.HTTP, User: user}
}

// noteFailedLogin counts and logs a wrong secret, or the error of a certificate if there is one.
func (rq *request) noteFailedLogin(certificate error) {
	rq.cfg.Counts.WrongSecrets.Add(1)
	rq.loginFailed = true
	name, password, _ := rq.r.BasicAuth()
	inPassword, _, _ := strings.Cut(password, ":")
	v := rq.cfg.Store.View()
	client := rq.auditClient(cmp.Or(audit.KnownUser(v, name), audit.KnownUser(v, inPassword)))
	if certificate != nil {
		rq.audit.BadCertificate(client, certificate)
	} else {
		rq.audit.FailedLogin(client)
	}
}

// auditError counts and logs the error of a request if it is a refusal. It ignores dry runs.
func (rq *request) auditError(err error) {
	if rq.isDryRun {
		return
	}
	if !api.IsRefusal(err) {
		p := problemOf(err)
		if p.status != http.StatusUnauthorized && p.status != http.StatusForbidden {
			return
		}
		err = errors.New(p.Detail)
	}
	connOf(rq.r).meter().Refusals.Add(1)
	if !rq.loginFailed {
		route, path := splitRoute(rq.r)
		rq.audit.Refused(rq.auditClient(rq.who.Name()), rq.r.Method+" "+route, cmp.Or(rq.refusedPath, path), err)
	}
}

// splitRoute returns the route of a request, and the path or glob that its URL names, if any.
func splitRoute(r *http.Request) (route, path string) {
	values := r.URL.Query()
	if r.URL.Path == "/v1/files/" && values.Get("file") != "" {
		return "/v1/files", values.Get("file")
	}
	for _, route := range []string{"/v1/files", "/v1/locks", "/v1/elections", "/v1/drains", "/v1/instances"} {
		if strings.HasPrefix(r.URL.Path, route+"/") {
			return route, r.URL.Path[len(route):]
		}
	}
	return r.URL.Path, cmp.Or(values.Get("glob"), values.Get("path"))
}
