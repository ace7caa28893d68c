package rules

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
)

// httpDriver sends the requests of doc/http.md, as curl would.
type httpDriver struct {
	rawDriver
	ctx    context.Context
	login  login
	client *http.Client

	lease   time.Duration // of new sessions; 0: that of the cluster
	holders int           // of the locks that it takes; 0: one
}

func newHTTPDriver(ctx context.Context, t *testing.T, l login) driver { return dialHTTP(ctx, t, l) }

func dialHTTP(ctx context.Context, t *testing.T, l login) *httpDriver {
	d := &httpDriver{ctx: ctx, login: l, client: &http.Client{Transport: new(http.Transport)}}
	d.port = d
	t.Cleanup(d.client.CloseIdleConnections)
	return d
}

// httpRequest is a request for a route below /v1.
type httpRequest struct {
	method, route string
	query         map[string]any // without the zero values
	header        http.Header
	body          string
}

func holderHeader() http.Header { return http.Header{"Doozer-Holder": {"self"}} }

// open sends a request, and returns the body of a successful answer.
func (d *httpDriver) open(q httpRequest) (io.ReadCloser, error) {
	query := make(url.Values)
	for name, value := range q.query {
		switch text := fmt.Sprint(value); text {
		case "", "0", "false":
		case "true":
			query.Set(name, "1")
		default:
			query.Set(name, text)
		}
	}
	address := url.URL{Scheme: "http", Host: d.login.HTTP, Path: "/v1" + q.route, RawQuery: query.Encode()}
	request, err := http.NewRequestWithContext(d.ctx, q.method, address.String(), strings.NewReader(q.body))
	if err != nil {
		return nil, err
	}
	if q.header != nil {
		request.Header = q.header
	}
	user, secret, _ := strings.Cut(d.login.Secret, ":")
	request.SetBasicAuth(user, secret)

	answer, err := d.client.Do(request)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode >= http.StatusBadRequest {
		defer answer.Body.Close()
		return nil, readProblem(answer.Body)
	}
	return answer.Body, nil
}

// readProblem returns the refusal in the JSON of an error.
func readProblem(r io.Reader) error {
	var problem struct{ Error, Reason, Detail string }
	if err := json.NewDecoder(r).Decode(&problem); err != nil {
		return err
	}
	return &refusal{cmp.Or(problem.Reason, problem.Error), problem.Detail}
}

// call sends a request, and decodes its answer into result, which may be nil.
func (d *httpDriver) call(q httpRequest, result any) error {
	body, err := d.open(q)
	if err != nil {
		return err
	}
	defer body.Close()
	return json.NewDecoder(body).Decode(&result)
}

func (d *httpDriver) write(w write) error {
	first := w.Steps[0]
	q := httpRequest{method: http.MethodDelete, route: "/files" + first.Path, query: map[string]any{"now": w.Now}}
	switch w.Form {
	case asTxn:
		body, err := json.Marshal(map[string]any{"steps": w.Steps})
		if err != nil {
			return err
		}
		q.method, q.route, q.body = http.MethodPost, "/txn", string(body)
		q.header = http.Header{"Content-Type": {"application/json"}}
		return d.call(q, nil)
	case asSession:
		q.route = "/sessions/" + path.Base(first.Path)
	case asDir:
		q.query["recurse"] = true
	case withTTL:
		q.query["ttl"] = "1h"
	}

	if first.Op == "set" {
		q.method, q.body = http.MethodPut, first.Value
	}
	if first.Rev == client.Missing {
		q.header = http.Header{"If-None-Match": {"*"}}
	}
	q.query["since"] = max(first.Rev, 0)
	return d.call(q, nil)
}

func (d *httpDriver) list(path string) ([]rawEvent, int64, error) {
	var found struct {
		Rev   int64
		Files []rawEvent
	}
	err := d.call(httpRequest{route: "/walk", query: map[string]any{"glob": path, "instances": true}}, &found)
	return found.Files, found.Rev, err
}

func (d *httpDriver) follow(path string, from int64) (func() (rawEvent, error), error) {
	body, err := d.open(httpRequest{route: "/watch", query: map[string]any{"glob": path, "rev": from, "instances": true}})
	if err != nil {
		return nil, err
	}
	lines := bufio.NewScanner(body) // the body is closed when ctx ends
	return func() (ev rawEvent, err error) {
		for lines.Scan() {
			switch field, text, _ := strings.Cut(lines.Text(), ": "); {
			case field == "event":
				ev.Op = text
			case field == "data" && ev.Op == "end":
				return rawEvent{}, readProblem(strings.NewReader(text))
			case field == "data":
				err = json.Unmarshal([]byte(text), &ev)
				return ev, err
			}
		}
		return rawEvent{}, cmp.Or(lines.Err(), io.EOF)
	}, nil
}

func (d *httpDriver) beginSession() (string, error) {
	var begun struct{ Session string }
	q := httpRequest{method: http.MethodPost, route: "/sessions", header: holderHeader()}
	q.query = map[string]any{"lease": d.lease.Seconds()}
	err := d.call(q, &begun)
	return begun.Session, err
}

func (d *httpDriver) endOwnSession(name string) error {
	return d.call(httpRequest{method: http.MethodDelete, route: "/sessions/" + name, header: holderHeader()}, nil)
}

func (d *httpDriver) lock(path string, lease time.Duration) (holder, error) {
	if lease != 0 {
		return nil, errUnable
	}
	session, err := d.beginSession()
	if err != nil {
		return nil, err
	}
	return d.lockIn(session, path)
}

// lockIn waits for a lock in a session that exists.
func (d *httpDriver) lockIn(session, path string) (_ holder, err error) {
	take := httpRequest{method: http.MethodPost, route: "/locks" + path}
	take.query = map[string]any{"session": session, "holders": d.holders, "wait": 55}
	var state struct{ Held bool }
	for err == nil && !state.Held {
		err = d.call(take, &state)
	}
	release := httpRequest{method: http.MethodDelete, route: take.route, query: map[string]any{"session": session}}
	return rawHolder{d, session, func() error { return d.call(release, nil) }}, err
}

func (d *httpDriver) putInstance(path, session string, r proto.Registration) (state proto.RegistrationState, err error) {
	q := httpRequest{method: http.MethodPut, route: "/instances" + path, body: string(r.Value)}
	q.query = map[string]any{"session": session, "check": r.Check, "since": r.Since}
	if r.Output != "" {
		q.header = http.Header{"Doozer-Check-Output": {url.PathEscape(r.Output)}}
	}
	err = d.call(q, &state)
	return state, err
}

func (d *httpDriver) drain(r proto.DrainRequest) error {
	q := httpRequest{method: http.MethodPost, route: "/drains" + cmp.Or(strings.Join(r.Paths, ""), "/")}
	q.query = map[string]any{"host": r.Host, "ttl": r.TTLMS / 1000, "force": r.Force, "new": r.New}
	if r.End {
		q.method = http.MethodDelete
	}
	return d.call(q, nil)
}

// discover polls the route for callers without a library. A request returns when the list has changed.
func (d *httpDriver) discover(service string) (func() ([]instance, error), error) {
	var latest atomic.Pointer[func() ([]instance, error)]
	var rev int64
	poll := func(wait int) error {
		var list struct {
			Rev       int64
			Active    []string
			Instances []struct {
				instance
				Active   bool
				Unusable string
			}
		}
		err := d.call(httpRequest{route: "/instances", query: map[string]any{"service": service, "newer": rev, "wait": wait}}, &list)
		var usable []instance
		var active []string
		for _, in := range list.Instances {
			if in.Standby = !in.Active; in.Unusable == "" {
				usable = append(usable, in.instance)
			}
			if in.Active {
				active = append(active, in.Address)
			}
		}
		if err == nil && !slices.Equal(active, list.Active) {
			err = fmt.Errorf("the active instances have the addresses %q, and the answer has %q", active, list.Active)
		}
		rev = list.Rev
		latest.Store(new(func() ([]instance, error) { return usable, err }))
		return err
	}

	if err := poll(0); err != nil {
		return nil, err
	}
	go func() {
		for poll(55) == nil {
		}
	}()
	return func() ([]instance, error) { return (*latest.Load())() }, nil
}
