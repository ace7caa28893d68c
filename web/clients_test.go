package web

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
	"github.com/ha/doozer/store"
)

func (lone) Clients(context.Context) *proto.Load {
	return &proto.Load{Clients: []proto.ClientLoad{{User: "cron", Addr: "10.0.0.7", Requests: 9000}}}
}

func TestVerdictNamesClientsOnlyToAdministrators(t *testing.T) {
	rq := &request{Server: &Server{cfg: Config{Node: lone{}}}, ctx: t.Context()}
	assert.Equal(t, "cron@10.0.0.7", rq.busiestClient())
	rq.who = rights.AsReader()
	assert.Equal(t, "", rq.busiestClient())
}

func TestHTTPLoadIsCounted(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/x", "12345")
	s, url := start(t, Config{Store: w.Store, Node: lone{w}})
	for range 3 {
		assert.Equal(t, http.StatusOK, call(t, "GET", url+"/v1/files/x", "").status)
	}
	totals := s.cfg.Counts.HTTP.Totals()
	assert.Equal(t, []int64{3, 15}, []int64{totals.Requests, totals.Sent})
}

func TestFailedHandshakeIsAudited(t *testing.T) {
	keys, err := secure.Open(securetest.New(t, "authority").Node(t))
	assert.Equal(t, nil, err)
	w, lines := newWriter(t, store.Config{}), make(chan string, 10)
	warn := func(msg string, args ...any) { lines <- fmt.Sprint(msg, args) }
	w.AuditLog = &audit.Log{Warn: warn}
	_, url := start(t, Config{Store: w.Store, Node: lone{w}, Keys: keys})
	conn, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	assert.Equal(t, nil, err)
	defer conn.Close()
	fmt.Fprint(conn, "GET / HTTP/1.0\r\n\r\n")
	select {
	case line := <-lines:
		assert.T(t, strings.Contains(line, "TLS handshake audit tls-failed"), line)
	case <-time.After(patience):
		t.Fatal("no line")
	}
}
