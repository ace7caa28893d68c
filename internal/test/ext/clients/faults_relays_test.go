package clients

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto/secure"
)

// relays are the network between one client and its nodes. They end TLS with a certificate of the
// cluster's CA, so that they see requests, and can answer as a proxy.
type relays struct {
	addrs []string
	mark  []byte // is in the requests of the trial, and not in probes
	keys  *secure.Keys
	cas   *x509.CertPool
	delay atomic.Int64 // of answers, as a time.Duration

	writes writeFaults

	mu        sync.Mutex
	latest    string // the address that has last carried the mark
	silent    string // the address that drops all bytes, as a dead machine does
	isRefused bool
	answer    string         // sent when a request is refused; "" closes the connection
	refused   map[string]int // by the path of the request
	conns     []net.Conn
}

func startRelays(t *testing.T, cluster *faultCluster, mark string, targets []string) *relays {
	t.Helper()
	cas, err := secure.ReadAuthorities(cluster.CA)
	assert.Equal(t, nil, err)
	r := &relays{mark: []byte(mark), keys: cluster.keys, cas: cas, refused: map[string]int{}}
	for _, target := range targets {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		assert.Equal(t, nil, err)
		t.Cleanup(func() { l.Close() })
		r.addrs = append(r.addrs, l.Addr().String())
		ctx, cancel := context.WithCancel(context.Background()) // t.Context ends before the client closes
		t.Cleanup(cancel)
		go func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				context.AfterFunc(ctx, func() { conn.Close() })
				go r.serve(conn, target)
			}
		}()
	}
	return r
}

func (r *relays) serve(conn net.Conn, target string) {
	addr := conn.LocalAddr().String()
	r.mu.Lock()
	isRefused, answer, isSilent := r.isRefused, r.answer, r.silent == addr
	r.conns = append(r.conns, conn)
	r.mu.Unlock()
	if isRefused {
		r.sendRefusal(tls.Server(conn, r.keys.Page(false)), answer)
		return
	}
	if isSilent {
		return // the connection stays open, without a handshake
	}

	raw, err := net.Dial("tcp", target)
	if err != nil {
		conn.Close()
		return
	}
	defer raw.Close()
	client, node, err := r.shakeHands(conn, raw)
	if err != nil {
		conn.Close()
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	toClient, toNode := r.writes.wrap(r.delayWrites(ctx, client), node)
	go r.copyBytes(toClient, node, addr)
	r.copyBytes(toNode, client, addr)
}

// shakeHands begins TLS on both sides. The client's handshake waits for the node's, so it hangs
// while the node is paused.
func (r *relays) shakeHands(toClient, toNode net.Conn) (client, node *tls.Conn, err error) {
	client = tls.Server(toClient, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		cfg, err := r.keys.Page(false).GetConfigForClient(hello)
		if err != nil {
			return nil, err
		}
		cfg.NextProtos = hello.SupportedProtos
		node = tls.Client(toNode, &tls.Config{RootCAs: r.cas, ServerName: "127.0.0.1", NextProtos: cfg.NextProtos})
		return cfg, node.Handshake()
	}})
	err = client.Handshake()
	return client, node, err
}

func (r *relays) sendRefusal(conn net.Conn, answer string) {
	defer conn.Close()
	path := ""
	if answer != "" {
		request, err := http.ReadRequest(bufio.NewReader(conn))
		if err != nil {
			return
		}
		path = strings.Replace(request.URL.Path, "/v1/watches", "/v1/watch", 1) // a client may use either
		_, _ = io.Copy(io.Discard, request.Body)                                // the client may have left
		_, _ = io.WriteString(conn, answer)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refused[path]++
}

// copyBytes passes on the bytes of one direction, and their end, unless the address is silent.
func (r *relays) copyBytes(to io.WriteCloser, from net.Conn, addr string) {
	buf := make([]byte, 4096)
	for {
		n, err := from.Read(buf)
		r.mu.Lock()
		if bytes.Contains(buf[:n], r.mark) {
			r.latest = addr
		}
		passes := addr != r.silent
		r.mu.Unlock()

		if passes {
			_, _ = to.Write(buf[:n]) // the other direction notices a failure
		}
		if err != nil {
			if passes {
				to.Close()
			}
			return
		}
	}
}

// delayLine passes on writes and their end in order, each after the delay of its time.
type delayLine struct {
	to    net.Conn
	later func(do func())
}

func (d delayLine) Write(p []byte) (int, error) {
	p = bytes.Clone(p)
	d.later(func() { _, _ = d.to.Write(p) })
	return len(p), nil
}

func (d delayLine) Close() error {
	d.later(func() { d.to.Close() })
	return nil
}

func (r *relays) delayWrites(ctx context.Context, to net.Conn) delayLine {
	latest := make(chan struct{})
	close(latest)
	return delayLine{to, func(do func()) {
		before, done, delay := latest, make(chan struct{}), time.Duration(r.delay.Load())
		latest = done
		go func() {
			defer close(done)
			isDue := delay == 0 || wait.Sleep(ctx, delay)
			if <-before; isDue {
				do()
			}
		}()
	}}
}

// silenceLatest silences the node that the client uses.
func (r *relays) silenceLatest() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.silent = r.latest
	return unless(r.silent != "", "the client has used no relay")
}

// refuse ends all connections, and gives new ones an answer.
func (r *relays) refuse(answer string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isRefused, r.answer = true, answer
	for _, conn := range r.conns {
		conn.Close()
	}
}

func (r *relays) accept() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isRefused = false
}

func (r *relays) refusals(path string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refused[path]
}
