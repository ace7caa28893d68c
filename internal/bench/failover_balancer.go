package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// The balancer is an HAProxy in TCP mode, at the site of the programs. It has no health checks, so
// the failed member keeps its turn.
const (
	balancerPort     = 9046
	balancerHTTPPort = 9080
)

// haproxyDefaults begins the configuration of a balancer.
const haproxyDefaults = "global\n maxconn 9000\ndefaults\n mode tcp\n balance roundrobin\n" +
	" timeout connect 2s\n timeout client 1h\n timeout server 1h\n"

// haproxyListener returns the part of the configuration that spreads one address over others.
func haproxyListener(name, front string, addrs []string) string {
	text := "listen " + name + "\n bind " + front + "\n"
	for i, addr := range addrs {
		text += fmt.Sprintf(" server n%d %s\n", i, addr)
	}
	return text
}

// haproxyConfig returns the configuration of a balancer at a site.
func haproxyConfig(site int, machines []*testcluster.Machine) string {
	var clients, http []string
	for _, m := range machines {
		clients, http = append(clients, m.Addr), append(http, m.HTTP)
	}
	return haproxyDefaults + haproxyListeners(site, clients, http)
}

// haproxyListeners returns the listeners of a balancer at a site, for Doozer's protocol and for HTTP.
func haproxyListeners(site int, clients, http []string) string {
	return haproxyListener("clients", addrAt(site, balancerPort), clients) +
		haproxyListener("http", addrAt(site, balancerHTTPPort), http)
}

func (r *onsetRun) startBalancer(ctx context.Context) error {
	return r.startBalancerWith(ctx, haproxyConfig(r.programsSite(), r.cluster.Machines))
}

// startBalancerWith starts the balancer, and gives Doozer's programs only its addresses. It ends with the sites.
func (r *sickRun) startBalancerWith(ctx context.Context, settings string) (err error) {
	site := r.programsSite()
	config := filepath.Join(r.dir, "haproxy.cfg")
	if err := os.WriteFile(config, []byte(settings), 0o600); err != nil {
		return err
	}
	if r.nodes[site], err = r.startAt(site, "haproxy", "-db", "-f", config); err != nil {
		return err
	}
	err = r.nodes[site].Await(ctx, "it listens", func() bool {
		nc, err := r.wan.dial(ctx, site, addrAt(site, balancerHTTPPort))
		return err == nil && nc.Close() == nil
	})
	if err != nil || r.cluster == nil {
		return err
	}

	user := &r.cluster.User
	ca, err := os.ReadFile(r.cluster.CA)
	if err != nil {
		return err
	}
	user.Addr, user.File = addrAt(site, balancerPort), user.File+".balancer"
	file := clientfile.File{
		Nodes: []string{user.Addr}, URLs: []string{"https://" + addrAt(site, balancerHTTPPort)},
		Secret: user.Secret, CAs: []string{string(ca)},
	}
	return os.WriteFile(user.File, []byte(file.Text()), 0o600)
}

// withFirewall lets a client reach only one address. It learns those of the members, and gets no
// answer there.
func withFirewall(cfg client.Config, open string) client.Config {
	dial := cfg.DialContext
	cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr != open {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return dial(ctx, network, addr)
	}
	return cfg
}
