package main

import (
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/peer"
)

// Debian's /etc/hosts gives a machine's own name a loopback address.
func TestReach(t *testing.T) {
	hosts := map[string]string{"one": "127.0.1.1", "two": "10.0.0.2", "localhost": "127.0.0.1"}
	r := reachability{
		resolve: func(_, addr string) (*net.TCPAddr, error) {
			host, _, err := net.SplitHostPort(addr)
			if ip := hosts[host]; ip != "" {
				host = ip
			}
			return &net.TCPAddr{IP: net.ParseIP(host)}, err
		},
		local: func() ([]net.Addr, error) { return []net.Addr{&net.IPNet{IP: net.ParseIP("10.0.0.1")}}, nil },
	}

	for _, c := range []struct {
		listen, advertise, attach string
		members                   int
		want                      string
	}{
		{"one:1", "", "", 0, "warned"},
		{"one:1", "", "two:1", 0, "warned"},
		{"one:1", "", "one:1 two:1", 3, "refused"},
		{"one:1", "", "one:1 one:2", 2, "warned"},
		{"127.0.0.1:1", "", "two:1", 0, "warned"},
		{"127.0.0.1:1", "", "127.0.0.1:1 10.0.0.2:1", 2, "refused"},
		{"one:1", "10.0.0.1:1", "one:1 two:1", 3, ""},
		{"localhost:1", "", "", 0, ""},
		{"127.0.0.1:1", "", "127.0.0.2:1 10.0.0.1:1", 3, ""},
		{"10.0.0.1:1", "", "10.0.0.1:1 two:1", 3, ""},
		{":1", "", "10.0.0.1:1 two:1", 3, ""},
	} {
		out := new(testcluster.Output)
		cfg := peer.Config{Addr: c.listen, Advertise: c.advertise, Attach: strings.Fields(c.attach), Members: c.members}
		err := r.checkLoopback(&cfg, slog.New(slog.NewTextHandler(out, nil)))
		got := ""
		if err != nil {
			got = "refused"
		} else if strings.Contains(out.String(), "other machines cannot reach the node") {
			got = "warned"
		}
		assert.Equal(t, c.want, got, c)
	}
}
