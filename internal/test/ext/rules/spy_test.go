package rules

import (
	"cmp"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/proto"
)

// A spy records the requests that pass its relays, before the node gets them.
type spy struct {
	mu         sync.Mutex
	requests   []string // each has the verb or the method, and what it is about
	watchBegun bool     // a watch over TCP outside of /ctl has begun
}

// relay returns l with the addresses of new relays.
func (s *spy) relay(t *testing.T, l login) login {
	l.Addr, l.HTTP = s.relayTCP(t, l.Addr), s.relayHTTP(t, l.HTTP)
	return l
}

func (s *spy) relayHTTP(t *testing.T, target string) (addr string) {
	transport := new(http.Transport)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: target})
	proxy.Transport, proxy.ErrorLog = transport, log.New(io.Discard, "", 0) // clients leave their watches
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.record(r.Method + " " + r.URL.Path)
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
		transport.CloseIdleConnections()
	})
	return server.Listener.Addr().String()
}

func (s *spy) relayTCP(t *testing.T, target string) (addr string) {
	return relay.ForTest(t, relay.Config{Target: target, Wrap: func(client, node net.Conn) (net.Conn, net.Conn, error) {
		var follows sync.Map // has the tag of each FOLLOW outside of /ctl
		seeRequest := func(frame []byte) {
			q := new(proto.Request)
			if q.UnmarshalVT(frame) != nil {
				return
			}
			about := q.GetPath()
			for _, step := range q.Steps {
				about = cmp.Or(about, step.GetPath())
			}
			if q.GetVerb() == proto.Request_REV && q.GetLocal() && q.Stamp != nil {
				about = "for a stamp"
			}
			s.record(strings.TrimSpace(q.GetVerb().String() + " " + about))
			switch {
			case strings.HasPrefix(about, "/ctl/"):
			case q.GetVerb() == proto.Request_FOLLOW:
				follows.Store(q.GetTag(), true)
			case q.GetVerb() == proto.Request_WATCH && q.GetRev() > 0: // its start does not depend on when it arrives
				s.noteWatch()
			}
		}
		seeResponse := func(frame []byte) {
			r := new(proto.Response)
			if r.UnmarshalVT(frame) != nil {
				return
			}
			if _, isFollow := follows.LoadAndDelete(r.GetTag()); isFollow && r.ErrCode == nil {
				s.noteWatch()
			}
		}
		return tapFrames(client, seeRequest), tapFrames(node, seeResponse), nil
	}}).Addr()
}

// tapFrames returns a connection that calls see for each frame that is read from it.
func tapFrames(c net.Conn, see func(frame []byte)) net.Conn {
	var unread []byte
	return relay.Tap(c, func(read []byte) {
		unread = append(unread, read...)
		for {
			frame, rest, err := proto.NextFrame(unread, proto.MaxFrame)
			if err != nil || len(rest) == len(unread) {
				return
			}
			see(frame)
			unread = rest
		}
	})
}

func (s *spy) record(request string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = append(s.requests, request)
}

// takeRequests returns the requests since its last call.
func (s *spy) takeRequests() (requests []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	requests, s.requests = s.requests, nil
	return requests
}

func (s *spy) noteWatch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watchBegun = true
}

func (s *spy) hasWatch() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.watchBegun
}
