package extremes

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// route describes the requests of an HTTP route.
type route struct {
	kind Kind
	// fields names the keys of httpFields. Those that end in "!" are always sent, and the others sometimes. In
	// "name=key", the field has another name than its generator.
	fields string
	body   func(*Source) []byte
}

const (
	readFields  = " at rev local limit after"
	writeFields = " durable id Doozer-Reason"
)

// routes has the generator of each route, by its pattern. All static files share one.
var routes = map[string]route{
	"GET /{$}":             {},
	"GET /static/":         {},
	"GET /events":          {fields: "Last-Event-ID"},
	"GET /readyz":          {fields: "verbose"},
	"GET /metrics":         {kind: Refused},
	"GET /v1/cluster":      {},
	"GET /v1/health":       {},
	"GET /v1/stats":        {},
	"GET /v1/openapi.json": {},
	"GET /v1/stamp":        {},
	"GET /v1/clients":      {kind: Refused, fields: "limit"},
	"GET /v1/rules":        {},
	"GET /v1/access":       {fields: "path! below"},

	"GET /v1/files/{path...}":    {fields: "newer=rev wait" + readFields},
	"PUT /v1/files/{path...}":    {Filling, "ttl session If-Match since=rev now" + writeFields, (*Source).Value},
	"DELETE /v1/files/{path...}": {fields: "recurse If-Match since=rev now revoke" + writeFields},
	"POST /v1/txn":               {Rich, "Doozer-Note Doozer-Tag" + writeFields, transactionBody},

	"GET /v1/walk":          {kind: Rich, fields: "glob! values instances" + readFields},
	"GET /v1/watch":         {fields: "glob! rev page instances Last-Event-ID Doozer-Beat-Ms=wait Doozer-Seen=rev"},
	"POST /v1/watches":      {body: watchesBody},
	"GET /v1/watchers":      {fields: "path=directory! rev each limit"},
	"POST /v1/reports":      {body: reportsBody},
	"GET /v1/changes":       {fields: "glob! except=glob clients journal before=rev skip=limit local limit text"},
	"GET /v1/last-change":   {fields: "path=directory!"},
	"GET /v1/undo-plan":     {fields: "path=directory! to=rev! after"},
	"GET /v1/transfer-plan": {fields: "from=directory! to=path! move expose"},
	"GET /v1/deletion-plan": {fields: "path=directory! local"},
	"GET /v1/search":        {fields: "text! glob" + readFields},
	"GET /v1/export":        {fields: "path=directory! at local"},
	"POST /v1/check-edit":   {fields: "path=document!", body: (*Source).Value},

	"GET /v1/services":            {fields: "service tag=text gone gone-filter=text local"},
	"GET /v1/prometheus-sd":       {fields: "service dir=directory"},
	"POST /v1/drains/{path...}":   {fields: "host=text ttl force new dry-run id Doozer-Reason"},
	"DELETE /v1/drains/{path...}": {fields: "host=text dry-run id Doozer-Reason"},

	"GET /v1/instances": {fields: "service=directory tag=text newer=rev wait local"},
	"PUT /v1/instances/{path...}": {
		fields: "session! check since=rev take keep dry-run Doozer-Check-Output", body: (*Source).Value,
	},

	"GET /v1/sessions":               {fields: "filter=text local"},
	"POST /v1/sessions":              {fields: "lease=wait label id"},
	"PUT /v1/sessions/{session}":     {fields: "Doozer-Lease-Ms=wait"},
	"DELETE /v1/sessions/{session}":  {fields: "revoke id"},
	"GET /v1/locks/{path...}":        {fields: "token=rev wait local"},
	"POST /v1/locks/{path...}":       {fields: "session! wait id holders", body: (*Source).Value},
	"DELETE /v1/locks/{path...}":     {fields: "session! token=rev id"},
	"GET /v1/elections/{path...}":    {fields: "token=rev wait local"},
	"POST /v1/elections/{path...}":   {fields: "session! wait id", body: (*Source).Value},
	"DELETE /v1/elections/{path...}": {fields: "session! token=rev id"},
}

// HasRoute reports whether there is a generator for a pattern of the HTTP server.
func HasRoute(pattern string) bool {
	_, ok := routes[pattern]
	return ok || strings.HasPrefix(pattern, "GET /static/")
}

// httpFields has the generators of parameters, and of headers, whose names begin with a capital. A parameter
// without one is a switch.
var httpFields = map[string]func(*Source) any{
	"path":      func(s *Source) any { return s.Path() },
	"after":     func(s *Source) any { return s.Path() },
	"directory": func(s *Source) any { return s.Directory() },
	"document":  func(s *Source) any { return s.Path() + OneOf(s, "", ".json", ".yaml", ".toml") },
	"glob":      func(s *Source) any { return s.Glob() },
	"session":   func(s *Source) any { return s.Session() },
	"service":   func(s *Source) any { return OneOf(s, "s0", "s"+strconv.Itoa(s.Number()), s.Text(store.MaxPath)) },
	"id":        func(s *Source) any { return s.WriteID() },
	"rev":       func(s *Source) any { return s.Rev() },
	"at":        func(s *Source) any { return OneOf[any](s, s.Rev(), "1s", "1h") },
	"limit":     func(s *Source) any { return s.Amount(10_000) },
	"wait":      func(s *Source) any { return s.Amount(55_000) },
	"holders":   func(s *Source) any { return s.Amount(client.MaxHolders) },
	"ttl":       func(s *Source) any { return OneOf(s, "1s", "1s", "1h") },
	"text":      func(s *Source) any { return s.Text(store.MaxPath) },
	"label":     func(s *Source) any { return s.Text(200) },
	"check":     func(s *Source) any { return OneOf(s, "passing", "warning", "failing") },
	"take":      func(s *Source) any { return OneOf(s, "free", "abandoned") },

	"Doozer-Check-Output": func(s *Source) any { return url.PathEscape(s.Text(2000)) },

	"Last-Event-ID": func(s *Source) any { return s.Rev() },
	"If-Match":      func(s *Source) any { return OneOf(s, "*", `"`+strconv.FormatInt(s.Rev(), 10)+`"`) },
	"Doozer-Reason": func(s *Source) any { return url.PathEscape(s.Text(client.MaxReason)) },
	"Doozer-Note":   func(s *Source) any { return base64.StdEncoding.EncodeToString([]byte(s.Text(900))) },
	"Doozer-Tag":    func(s *Source) any { return base64.StdEncoding.EncodeToString([]byte(s.Text(20))) },
}

// transactionBody returns the steps of the verb TXN as JSON.
func transactionBody(s *Source) []byte {
	var list []map[string]any
	for _, st := range steps(s) {
		op := strings.ReplaceAll(strings.ToLower(st.GetKind().String()), "_", "-")
		fields := map[string]any{"op": op, "path": st.GetPath()}
		if st.Rev != nil && st.GetKind() != proto.Step_DEL_RANGE {
			fields["rev"] = st.GetRev()
		}
		if st.Value != nil {
			fields["base64"] = st.Value
		}
		if st.From != nil {
			fields["from"], fields["to"] = st.GetFrom(), st.GetTo()
		}
		if st.Of != nil {
			fields["of"], fields["is"] = strings.ToLower(st.GetOf().String()), OneOf(s, "!=", "<=", "=")
		}
		list = append(list, fields)
	}
	return toJSON(map[string]any{"steps": list})
}

func watchesBody(s *Source) []byte {
	var list []map[string]string
	s.Repeat(1024, func() {
		watch := map[string]string{"glob": s.Glob()}
		if s.OneIn(4) {
			watch["after"] = strconv.FormatInt(s.Rev(), 10)
		}
		list = append(list, watch)
	})
	return toJSON(map[string]any{"watches": list})
}

func reportsBody(s *Source) []byte {
	var list []map[string]any
	s.Repeat(1024, func() {
		list = append(list, map[string]any{"watch": s.Number(), "number": 1, "checked": s.Rev(), "rejection": s.Text(1000)})
	})
	return toJSON(map[string]any{"stream": "node." + s.WriteID(), "reports": list})
}

// Routes returns a call for each route of the HTTP server at addr.
func (c *Cluster) Routes(addr string) (calls []Call) {
	c.httpAddr = addr
	stamp := c.fetchStamp()
	dial := func(answers *Answers) (Conn, error) {
		nc, err := c.dialHTTP(answers)
		return httpConn{nc, stamp}, err
	}
	for _, pattern := range slices.Sorted(maps.Keys(routes)) {
		calls = append(calls, Call{pattern, routes[pattern].kind, dial})
	}
	return calls
}

func (c *Cluster) dialHTTP(answers *Answers) (net.Conn, error) {
	nc, err := c.Dial(c.httpAddr)
	if err == nil && answers != nil {
		go readHTTP(nc, answers)
	}
	return nc, err
}

// fetch sends one request on a new connection. Any status but 200 is an error.
func (c *Cluster) fetch(ctx context.Context, user, target string) (body []byte, err error) {
	nc, err := c.dialHTTP(nil)
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	if err := writeGet(nc, user, target); err != nil {
		return nil, err
	}
	r, err := http.ReadResponse(bufio.NewReader(nc), nil)
	if err == nil {
		body, err = io.ReadAll(r.Body)
	}
	if err == nil && r.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", r.Status, body)
	}
	return body, cmp.Or(ctx.Err(), err)
}

// writeGet sends a GET request of a user.
func writeGet(nc net.Conn, user, target string) error {
	login := base64.StdEncoding.EncodeToString([]byte(user + ":" + Secret))
	_, err := Write(nc, fmt.Appendf(nil, "GET %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic %s\r\n\r\n", target, login))
	return err
}

// fetchStamp returns the stamp that a write with an id needs.
func (c *Cluster) fetchStamp() string {
	body, err := c.fetch(c.t.Context(), User, "/v1/stamp")
	assert.Equal(c.t, nil, err)
	var answer struct{ Stamp string }
	assert.Equal(c.t, nil, json.Unmarshal(body, &answer))
	assert.NotEqual(c.t, "", answer.Stamp)
	return answer.Stamp
}

// readHTTP reads responses until the connection ends.
func readHTTP(nc net.Conn, answers *Answers) {
	in := bufio.NewReader(answers.Pace(nc))
	for {
		r, err := http.ReadResponse(in, nil)
		if err != nil {
			answers.noteClosed(err, false)
			return
		}
		isAccepted := r.StatusCode < http.StatusBadRequest
		answers.Note(isAccepted, 0)
		if !isAccepted {
			text, _ := io.ReadAll(io.LimitReader(r.Body, 256)) // the next read repeats an error
			answers.noteRefusal(r.Status+" "+string(text), false)
		}
		if err := discardBody(r.Body, answers); err != nil {
			answers.noteClosed(err, isAccepted)
			return
		}
		answers.ended.Add(1)
	}
}

// discardBody counts the bytes of a body as they arrive, because a stream has no end.
func discardBody(body io.Reader, answers *Answers) error {
	var part [2048]byte
	for {
		n, err := body.Read(part[:])
		answers.bytes.Add(int64(n))
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// httpConn pipelines requests of HTTP/1.1.
type httpConn struct {
	net.Conn
	stamp string
}

// Send implements Conn.
func (c httpConn) Send(pattern string, s *Source) (int, error) {
	method, path, _ := strings.Cut(pattern, " ")
	switch prefix, name, _ := strings.Cut(path, "{"); {
	case name == "path...}":
		path = prefix + OneOf(s, s.Path(), s.Path(), s.Path(), s.Directory())[1:]
	case name == "session}":
		path = prefix + s.Session()
	case path == "/static/":
		path += "openapi.json" // the largest file
	default:
		path = prefix
	}

	query, header := drawFields(s, routes[pattern].fields)
	if query.Has("id") {
		query.Set("stamp", c.stamp)
	}
	var body []byte
	if draw := routes[pattern].body; draw != nil {
		body = draw(s)
		header.Set("Content-Type", "application/json")
	}
	q, err := http.NewRequest(method, "http://localhost", bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	q.URL.Path, q.URL.RawQuery, q.Header = path, query.Encode(), header
	q.SetBasicAuth(User, Secret)
	var out bytes.Buffer
	if err := q.Write(&out); err != nil {
		return 0, err
	}
	return Write(c.Conn, out.Bytes())
}

// drawFields draws the parameters and headers of route.fields.
func drawFields(s *Source, fields string) (url.Values, http.Header) {
	query, header := make(url.Values), make(http.Header)
	for field := range strings.FieldsSeq(fields) {
		field, isRequired := strings.CutSuffix(field, "!")
		if !isRequired && !s.OneIn(5) {
			continue
		}
		name, key, isRenamed := strings.Cut(field, "=")
		if !isRenamed {
			key = name
		}
		value := "1"
		if draw := httpFields[key]; draw != nil {
			value = fmt.Sprint(draw(s))
		}
		if name[0] < 'a' {
			header.Set(name, value)
		} else {
			query.Set(name, value)
		}
	}
	return query, header
}
