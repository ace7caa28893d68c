package web

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

const patience = time.Minute

// writer changes a store, with one revision for each change.
type writer struct {
	t testing.TB
	*store.Store
	*apitest.Node
}

func newWriter(t testing.TB, cfg store.Config) *writer {
	t.Helper()
	s, err := store.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return writerOf(t, s)
}

func writerOf(t testing.TB, s *store.Store) *writer { return &writer{t, s, &apitest.Node{Tree: s}} }

// skipTo lets revisions up to rev pass without a change.
func (w *writer) skipTo(rev int64) { w.Apply(nil, rev, nil) }

func (w *writer) set(path, value string) int64 {
	w.t.Helper()
	m, err := store.EncodeSet(path, []byte(value), store.Clobber)
	return w.apply(m, err)
}

func (w *writer) del(path string) int64 {
	w.t.Helper()
	m, err := store.EncodeDel(path, store.Clobber)
	return w.apply(m, err)
}

func (w *writer) apply(mutation []byte, err error) int64 {
	w.t.Helper()
	if err != nil {
		w.t.Error(err) // not Fatal: any goroutine may write
	}
	rev, results := w.Append(mutation)
	if results[0] != nil {
		w.t.Error(results[0])
	}
	return rev
}

// files returns the tree as a page would show it.
func (w *writer) files() map[string]string {
	tree := map[string]string{}
	all, err := store.CompileGlob("/**")
	if err != nil {
		w.t.Fatal(err)
	}
	w.View().Walk(all, func(path string, value []byte, rev int64) bool {
		tree[path] = fmt.Sprintf("%d %s", rev, value)
		return true
	})
	return tree
}

// configOf returns the configuration of a server for a store, whose node applies each write at once.
func configOf(st *store.Store) Config { return Config{Store: st, Node: &apitest.Node{Tree: st}} }

func fewStreams(streams int) *api.Limits {
	return api.NewLimits(apitest.FewStreams(streams).WithDefaults())
}

// start serves cfg until the test ends. Without a node, it takes one that applies each write at once.
func start(t *testing.T, cfg Config) (*Server, string) {
	t.Helper()
	if cfg.Node == nil {
		cfg.Node = &apitest.Node{Tree: cfg.Store}
	}
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}

	ts := httptest.NewUnstartedServer(nil)
	served := make(chan error, 1)
	go func() { served <- s.Serve(ts.Listener) }()
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections() // the server would wait for one that never sent a request
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := s.Shutdown(ctx); err != nil {
			t.Error("shutdown:", err)
		}
		if err := <-served; err != http.ErrServerClosed {
			t.Error("serve:", err)
		}
	})
	return s, "http://" + ts.Listener.Addr().String()
}

// event is one server-sent event.
type event struct{ kind, id, data string }

// reader reads events.
type reader struct {
	in   *bufio.Reader
	last string
}

func (r *reader) next() (event, error) {
	var ev event
	for {
		line, err := r.in.ReadString('\n')
		if err != nil {
			return event{}, err
		}
		field, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch field {
		case "event":
			ev.kind = value
		case "id":
			ev.id = value
		case "data":
			ev.data += value
		case "":
			return ev, nil
		}
	}
}

// page is what a browser keeps of a stream.
type page struct {
	reader
	close  func() error
	tree   map[string]string
	rev    string
	resets int
}

// commit reads up to the next rev event, and applies what came before it.
func (p *page) commit() error {
	var files []file
	whole := false
	for {
		ev, err := p.next()
		if err != nil {
			return err
		}

		switch ev.kind {
		case "reset":
			files, whole = nil, true
			p.resets++
		case "files":
			var some []file
			if err := json.Unmarshal([]byte(ev.data), &some); err != nil {
				return err
			}
			files = append(files, some...)
		case "rev":
			if whole {
				clear(p.tree)
			}
			p.apply(files)
			p.rev, p.last = ev.data, ev.id
			return nil
		}
	}
}

func (p *page) apply(files []file) {
	for _, f := range files {
		if f.Del {
			delete(p.tree, f.Path)
		} else {
			p.tree[f.Path] = fmt.Sprintf("%d %s", f.Rev, *f.Text)
		}
	}
}

// until reads until the page shows want.
func (p *page) until(t *testing.T, want map[string]string) {
	t.Helper()
	for !maps.Equal(p.tree, want) {
		if err := p.commit(); err != nil {
			t.Fatalf("%v; shown: %v; want: %v", err, p.tree, want)
		}
	}
}

// get sends a GET request with a deadline. The response stays open until the test ends.
func get(t *testing.T, url string, header ...string) *http.Response {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	if err != nil {
		t.Fatal(err)
	}

	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
		if header[i] == "Host" {
			req.Host = header[i+1]
		}
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return resp
}

// open opens a stream and skips its hello.
func open(t *testing.T, url, query string, header ...string) *page {
	t.Helper()
	resp := get(t, url+"/events"+query, header...)
	if resp.StatusCode != http.StatusOK {
		t.Fatal(resp.Status)
	}
	p := &page{reader: reader{in: bufio.NewReader(resp.Body)}, close: resp.Body.Close, tree: map[string]string{}}
	if ev, err := p.next(); err != nil || ev.kind != "hello" {
		t.Fatal("no hello:", ev, err)
	}
	return p
}

func body(t *testing.T, resp *http.Response) string {
	t.Helper()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// lone is a Node that is a whole cluster: it applies every write at once.
type lone struct{ *writer }

func (n lone) Status(context.Context) (*proto.Status, error) {
	return &proto.Status{ID: "lone", Applied: n.View().Applied()}, nil
}
