package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/store"
)

func TestOnlyDefaultDrainIsExtendedForClients(t *testing.T) {
	for args, want := range map[string]time.Duration{"": time.Minute, "-drain 10": 10 * time.Second, "-drain 0": 0} {
		opt, err := parseSettings(strings.Fields(args), io.Discard)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, opt.peer.Drain+opt.peer.ExtraDrain, args)
	}
}

func TestFlags(t *testing.T) {
	opt, err := parseSettings(nil, io.Discard)
	assert.Equal(t, nil, err)
	assert.Equal(t, "127.0.0.1:8046", opt.peer.Addr)
	assert.Equal(t, "127.0.0.1:8080", opt.web)
	assert.T(t, !opt.webGiven)
	assert.Equal(t, time.Minute, opt.peer.Timeout)
	assert.Equal(t, 70*time.Millisecond, opt.peer.Fill)
	assert.Equal(t, time.Second, opt.peer.Pulse)
	assert.Equal(t, "local", opt.peer.Cluster)
	assert.Equal(t, 360_000, opt.peer.History)
	assert.Equal(t, int64(256<<20), opt.peer.HistoryBytes)
	assert.Equal(t, int64(1e9), opt.peer.MaxBytes)

	opt, err = parseSettings(strings.Fields("-l h:1 -w false -a x:1 -a y:2 -c c -timeout 5 -fill .05 -pulse 250ms -hist 7 -histbytes 8KiB -max-bytes 64MB"), io.Discard)
	assert.Equal(t, nil, err)
	assert.Equal(t, "h:1", opt.peer.Addr)
	assert.Equal(t, "", opt.web)
	assert.Equal(t, []string{"x:1", "y:2"}, opt.peer.Attach)
	assert.Equal(t, 5*time.Second, opt.peer.Timeout)
	assert.Equal(t, 50*time.Millisecond, opt.peer.Fill)
	assert.Equal(t, 250*time.Millisecond, opt.peer.Pulse)
	assert.Equal(t, 7, opt.peer.History)
	assert.Equal(t, int64(8<<10), opt.peer.HistoryBytes)
	assert.Equal(t, int64(64e6), opt.peer.MaxBytes)
}

// exit runs the program until it ends by itself, and returns its status and standard error.
func exit(t *testing.T, args ...string) (int, string) {
	t.Helper()
	var out bytes.Buffer
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	status := run(ctx, args, io.Discard, &out)
	assert.Equal(t, nil, ctx.Err())
	return status, out.String()
}

// A wrong command line is an error of one line, with status 2, before the node begins.
func TestWrongFlags(t *testing.T) {
	for _, args := range []string{
		"-x", "-a", "-v=x", "extra", "-fill x", "-fill 0", "-fill 1us", "-fill 20", "-pulse -1", "-pulse 1us",
		"-timeout nan", "-timeout 1e300", "-timeout 0.1", "-hist 0", "-hist x", "-histbytes 0", "-max-bytes -1",
		"-max-bytes much", "-c a/b",
		"-l nonsense", "-l 127.0.0.1", "-l 127.0.0.1:http", "-l 127.0.0.1:65536", "-a nonsense", "-a 127.0.0.1:65536",
		"-l 127.0.0.1:9047 -a 127.0.0.1:9047", "-w nonsense", "-w 127.0.0.1:http", "-w 127.0.0.1:-1", "-restore=",
		"-restore x -a 127.0.0.1:1",
		"-members 0", "-members 17", "-members x", "-advertise nonsense", "-advertise :8046",
	} {
		status, out := exit(t, strings.Fields(args)...)
		assert.Equal(t, 2, status, args)
		assertOneLine(t, args, out)
	}
	status, _ := exit(t, "-h")
	assert.Equal(t, 0, status)
}

func TestHelpAndVersionAsWords(t *testing.T) {
	for args, want := range map[string]string{
		"version": "doozerd v", "help": "doozerd [flags]", "help join": "doozerd join [flags]",
		"help tls": "-tlscert", "help disaster recovery": "-force-quorum", "help settings": "Each flag can also be set",
	} {
		var out bytes.Buffer
		assert.Equal(t, 0, run(t.Context(), strings.Fields(args), &out, io.Discard), args)
		assert.T(t, strings.Contains(out.String(), want), args, out.String())
	}
	status, out := exit(t, "help", "nosuch")
	assert.T(t, status == 2 && strings.Contains(out, "there are: the cluster, "), status, out)
}

func assertOneLine(t *testing.T, args, out string) {
	t.Helper()
	assert.T(t, strings.HasPrefix(out, "doozerd: ") && strings.Count(out, "\n") == 1, args, out)
}

func TestCannotBegin(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer l.Close()
	taken := l.Addr().String()
	for _, args := range []string{
		"-w false -l :8046", "-w false -l 0.0.0.0:8046", "-w false -l " + taken, "-l 127.0.0.1:0 -w " + taken,
	} {
		status, out := exit(t, strings.Fields(args)...)
		assert.Equal(t, 1, status, args)
		assertOneLine(t, args, out)
	}
}

// An error of -l is not reported as one of the page, which would have the same host.
func TestWrongHost(t *testing.T) {
	for want, args := range map[string]string{
		"doozerd: -listen: listen tcp 192.0.2.1:9047: ":                        "-l 192.0.2.1:9047",
		"doozerd: the web UI (-http): listen tcp 192.0.2.1:8080: ":             "-l 127.0.0.1:0 -w 192.0.2.1:8080",
		"doozerd: -peers: 127.0.0.1:9047 is this node's own address (-listen)": "-l 127.0.0.1:9047 -a 127.0.0.1:9047",
	} {
		_, out := exit(t, strings.Fields(args)...)
		assertOneLine(t, args, out)
		assert.T(t, strings.HasPrefix(out, want), out)
	}
}

// With secrets that would open what they are to close it does not begin.
func TestSecretsThatOpen(t *testing.T) {
	for want, env := range map[string][2]string{
		"writes would be open to all":         {"", "ro"},
		"read-only clients could write; make": {"same", "same"},
	} {
		t.Setenv("DOOZER_RWSECRET", env[0])
		t.Setenv("DOOZER_ROSECRET", env[1])
		status, out := exit(t, "-w", "false", "-l", "127.0.0.1:0")
		assert.Equal(t, 1, status)
		assertOneLine(t, want, out)
		assert.T(t, strings.Contains(out, want), out)
		status, _ = exit(t, "-v")
		assert.Equal(t, 0, status)
	}
}

// The whole program: its log says where it is, it serves clients and the page, and SIGTERM ends it
// with status 0.
func TestServes(t *testing.T) {
	n := startNode(t, "-w", "127.0.0.1:0", "-c", "mine", "-pprof")
	addr := n.addr()
	first := regexp.MustCompile(`(?m)^.*level=INFO msg="doozerd serves" addr=(\S+) web=(\S+) cluster=mine node=(\S+) `)
	found := first.FindStringSubmatch(n.log.String())
	assert.Equal(t, 4, len(found), n.log)
	c, err := client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer c.Close()

	id, err := c.Self(t.Context())
	assert.Equal(t, nil, err)
	assert.Equal(t, found[3], id)
	for path, shows := range map[string]string{
		"":             "<title>Doozer",
		"readyz":       "ok",
		"metrics":      `verb="SELF"} [1-9]`,
		"debug/pprof/": "goroutine",
	} {
		resp, err := http.Get(found[2] + path)
		assert.Equal(t, nil, err)
		text, err := io.ReadAll(resp.Body)
		assert.Equal(t, nil, err)
		resp.Body.Close()
		assert.Equal(t, http.StatusOK, resp.StatusCode, path)
		assert.T(t, regexp.MustCompile(shows).Match(text), path, string(text))
	}
	n.stop()
	assert.T(t, strings.HasSuffix(n.log.String(), `level=INFO msg="doozerd ends" why="the test stops it"`+"\n"), n.log)
}

// When the page's address was not given and is taken, the next port will do.
func TestNextPort(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer l.Close()
	next, err := listenPage(&options{web: l.Addr().String()})
	assert.Equal(t, nil, err)
	defer next.Close()
	assert.NotEqual(t, l.Addr().String(), next.Addr().String())
	none, err := listenPage(&options{})
	assert.T(t, none == nil && err == nil)
}

// A page whose address was given by name can also be requested by that name.
func TestPageByName(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	f := openPage(&prepared{page: l}, &options{web: "doozer.example:8080"}, &peer.Config{
		Log:     slog.New(slog.DiscardHandler),
		Secrets: access.Open(),
	}, nil)
	defer f.close()

	assert.Equal(t, nil, f.serveNode(peer.Started{ID: "id", Cluster: "c", Store: st, Local: &apitest.Node{Tree: st}}))
	for host, want := range map[string]int{
		"doozer.example": http.StatusOK, "doozer.example:8080": http.StatusOK, "other.example": http.StatusForbidden,
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+l.Addr().String(), nil)
		assert.Equal(t, nil, err)
		req.Host = host
		resp, err := http.DefaultClient.Do(req)
		assert.Equal(t, nil, err)
		resp.Body.Close()
		assert.Equal(t, want, resp.StatusCode, host)
	}
	assert.Equal(t, 0, len(pageHosts(":8080")))
}

// TestPagesFinishRequests: a request that began while one page was served gets its answer after
// another page has replaced it. Health checks of a node that finds or gives up its cluster would
// fail otherwise.
func TestPagesFinishRequests(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	f := openPage(&prepared{page: l}, &options{}, &peer.Config{
		Log:     slog.New(slog.DiscardHandler),
		Secrets: access.Open(),
	}, nil)
	defer f.close()

	alone := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	begin := func() (finish func() int) {
		conn, err := net.Dial("tcp", l.Addr().String())
		assert.Equal(t, nil, err)
		t.Cleanup(func() { conn.Close() })
		_, err = io.WriteString(conn, "GET / HTTP/1.1\r\n")
		assert.Equal(t, nil, err)

		// a later connection, so the page has accepted the first one, too
		resp, err := alone.Get("http://" + l.Addr().String() + "/")
		assert.Equal(t, nil, err)
		resp.Body.Close()
		return func() int {
			_, err := io.WriteString(conn, "Host: localhost\r\n\r\n")
			assert.Equal(t, nil, err)
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			assert.Equal(t, nil, err)
			resp.Body.Close()
			return resp.StatusCode
		}
	}

	finish := begin()
	assert.Equal(t, nil, f.serveNode(peer.Started{ID: "id", Cluster: "c", Store: st, Local: &apitest.Node{Tree: st}}))
	assert.Equal(t, http.StatusServiceUnavailable, finish())
	finish = begin()
	f.stopNode()
	assert.Equal(t, http.StatusOK, finish())
}
