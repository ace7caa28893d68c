package clients

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/proto/secure"
)

// relays are the network between one client and its nodes. They end TLS with a certificate of the
// cluster's CA, so that they see requests, and can answer as a proxy.
type relays struct {
	links []*relay.Relay
	addrs []string // of the links
	mark  []byte   // is in the requests of the trial, and not in probes
	keys  *secure.Keys
	cas   *x509.CertPool
	delay atomic.Int64 // of answers, as a time.Duration

	writes writeFaults

	mu        sync.Mutex
	latest    string // the address that has last carried the mark
	isRefused bool
	answer    string         // sent when a request is refused; "" closes the connection
	refused   map[string]int // by the path of the request
}

func startRelays(t *testing.T, cluster *faultCluster, mark string, targets []string) *relays {
	t.Helper()
	cas, err := secure.ReadAuthorities(cluster.CA)
	assert.Equal(t, nil, err)
	r := &relays{mark: []byte(mark), keys: cluster.keys, cas: cas, refused: map[string]int{}}
	for _, target := range targets {
		dial := func(client net.Conn) (net.Conn, error) { return r.dialOrRefuse(client, target) }
		link := relay.ForTest(t, relay.Config{Dial: dial, Wrap: r.intercept})
		r.links, r.addrs = append(r.links, link), append(r.addrs, link.Addr())
	}
	return r
}

func (r *relays) dialOrRefuse(client net.Conn, target string) (net.Conn, error) {
	r.mu.Lock()
	isRefused, answer := r.isRefused, r.answer
	r.mu.Unlock()
	if isRefused {
		r.sendRefusal(tls.Server(client, r.keys.Page(false)), answer)
		return nil, net.ErrClosed
	}
	return net.Dial("tcp", target)
}

// intercept decrypts a connection, looks for the mark, and applies the delay and the write faults.
func (r *relays) intercept(rawClient, rawNode net.Conn) (client, node net.Conn, err error) {
	client, node, err = r.shakeHands(rawClient, rawNode)
	if err != nil {
		return nil, nil, err
	}
	findMark := func(p []byte) {
		if bytes.Contains(p, r.mark) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.latest = rawClient.LocalAddr().String()
		}
	}
	client, node = r.writes.wrap(r.delayWrites(client), node)
	return relay.Tap(client, findMark), relay.Tap(node, findMark), nil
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

// delayLine passes on writes and their end in order, each after the delay of its time.
type delayLine struct {
	net.Conn
	later func(do func())
}

func (d delayLine) Write(p []byte) (int, error) {
	p = bytes.Clone(p)
	d.later(func() { _, _ = d.Conn.Write(p) })
	return len(p), nil
}

func (d delayLine) Close() error {
	d.later(func() { d.Conn.Close() })
	return nil
}

func (r *relays) delayWrites(to net.Conn) delayLine {
	latest := make(chan struct{})
	close(latest)
	return delayLine{to, func(do func()) {
		before, done, delay := latest, make(chan struct{}), time.Duration(r.delay.Load())
		latest = done
		go func() {
			defer close(done)
			time.Sleep(delay)
			<-before
			do()
		}()
	}}
}

// silenceLatest silences the node that the client uses.
func (r *relays) silenceLatest() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.Index(r.addrs, r.latest)
	if i >= 0 {
		r.links[i].Stall()
	}
	return unless(i >= 0, "the client has used no relay")
}

// refuse ends all connections, and gives new ones an answer.
func (r *relays) refuse(answer string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isRefused, r.answer = true, answer
	for _, link := range r.links {
		link.Disconnect()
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
