package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
)

// While it waits for its cluster a node says so at its page's address, and that it lives.
func TestPageWhileWaiting(t *testing.T) {
	var addrs []string
	for range 3 {
		addr, err := testcluster.FreeAddr()
		assert.Equal(t, nil, err)
		addrs = append(addrs, addr)
	}

	n := startNode(t, strings.Fields(fmt.Sprintf("-l %s -w %s -a %[1]s,%[3]s -members 2",
		addrs[0], addrs[1], addrs[2]))...)
	want := "This node waits for " + addrs[2] + ": connection refused\n"
	got, code := "", 0
	for end := time.Now().Add(patience); got != want && time.Now().Before(end); time.Sleep(time.Millisecond) {
		got, code = ask(addrs[1], "/readyz")
	}

	assert.Equal(t, want, got, n.log.String())
	assert.Equal(t, http.StatusServiceUnavailable, code)
	got, code = ask(addrs[1], "/livez")
	assert.Equal(t, "ok\n", got)
	assert.Equal(t, http.StatusOK, code)
	n.stop()
}

// ask makes a request; without an answer the status is 0.
func ask(addr, path string) (text string, status int) {
	resp, err := http.Get("http://" + addr + path)
	if err != nil {
		return err.Error(), 0
	}
	defer resp.Body.Close()
	b, _ := io.ReadAll(resp.Body)
	return string(b), resp.StatusCode
}

// listenerAt is a listener with any address.
type listenerAt struct {
	net.Listener
	addr net.TCPAddr
}

func (l *listenerAt) Addr() net.Addr { return &l.addr }

// The log names an address that every browser opens, even if the page listens on all addresses.
func TestPageURL(t *testing.T) {
	for ip, want := range map[string]string{
		"::": "http://localhost:8080/", "0.0.0.0": "http://localhost:8080/",
		"127.0.0.1": "http://127.0.0.1:8080/", "::1": "http://[::1]:8080/", "10.0.0.1": "http://10.0.0.1:8080/",
	} {
		l := &listenerAt{addr: net.TCPAddr{IP: net.ParseIP(ip), Port: 8080}}
		f := &pageServer{cfg: new(peer.Config), listener: &proto.HandoffListener{Listener: l}}
		assert.Equal(t, want, f.url())
	}
}

// A node answers requests for the names in its own addresses.
func TestPageHosts(t *testing.T) {
	assert.Equal(t, []string{"0.0.0.0", "doozer-0.doozer", "doozer"},
		pageHosts("0.0.0.0:8080", ":8046", "doozer-0.doozer:8046"))
	assert.Equal(t, []string{"node1.example.com"}, pageHosts("false", "", "node1.example.com:8046"))
}

func TestWaitingNodeNamesItselfAsOthersDo(t *testing.T) {
	cfg := &peer.Config{Addr: ":8046", Attach: []string{"192.0.2.1:8046", "127.0.0.1:8047", "127.0.0.1:8046"}}
	assert.Equal(t, "127.0.0.1:8046", waitingAddr(cfg))
}
