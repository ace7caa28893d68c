// Package coredns tests doozer-etcd with CoreDNS, whose plugin etcd answers DNS queries from
// records in etcd.
package coredns

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/coredns/caddy"
	"github.com/coredns/coredns/core/dnsserver"
	_ "github.com/coredns/coredns/plugin/bind"
	"github.com/coredns/coredns/plugin/etcd"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/etcdproof/servers"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// patience bounds the wait for an answer.
const patience = 2 * time.Minute

func TestMain(m *testing.M) {
	caddy.RegisterPlugin("patient", caddy.Plugin{ServerType: "dns", Action: setUpPatience})
	dnsserver.Directives = append(dnsserver.Directives, "patient")
	os.Exit(servers.Run(m, "./cmd/doozer", "./cmd/doozer-backup"))
}

// setUpPatience is the directive "patient". The plugin etcd has a fixed limit of 5 s for a read,
// which a stall of the machine can use up. The directive replaces that limit by patience.
func setUpPatience(c *caddy.Controller) error {
	config := dnsserver.GetConfig(c)
	c.OnStartup(func() error {
		client := config.Handler("etcd").(*etcd.Etcd).Client
		client.KV = patientKV{client.KV}
		return nil
	})
	return nil
}

// patientKV reads with the limit patience instead of that of its caller.
type patientKV struct{ clientv3.KV }

func (kv patientKV) Get(ctx context.Context, key string, opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	return kv.KV.Get(ctx, key, opts...)
}

func TestTrackPrograms(t *testing.T) { servers.Track(t, "./cmd/doozer", "./cmd/doozer-backup") }

// TestRecords writes records with etcdctl, and reads them with dig, from a secure cluster.
func TestRecords(t *testing.T) {
	testenv.NeedsTool(t, "etcdctl", "dig")
	cluster := testcluster.ForTest(t, testcluster.Config{Members: 1, Ports: []string{"-etcd"}})
	poll.UntilNil(t, "the gateway serves", func() error {
		_, err := cluster.Get(t.Context(), 0, "/readyz?etcd")
		return err
	})
	at := startCoreDNS(t, printedSettings(t, cluster))
	for _, record := range [][]string{
		{"/skydns/local/doozer/web/a", `{"host":"10.0.0.1","port":80}`},
		{"/skydns/local/doozer/web/b", `{"host":"10.0.0.2","port":81}`},
		{"/skydns/local/doozer/webmail", `{"host":"10.0.0.3"}`},
		{"/skydns/arpa/in-addr/10/0/0/1", `{"host":"a.web.doozer.local"}`},
	} {
		etcdctl(t, cluster, "put", record[0], record[1])
	}

	for _, c := range []struct{ query, answer string }{
		{"web.doozer.local A", "10.0.0.1 10.0.0.2"},
		{"b.web.doozer.local A", "10.0.0.2"},
		{"web.doozer.local SRV", "10 50 80 a.web.doozer.local. 10 50 81 b.web.doozer.local."},
		{"webmail.doozer.local A", "10.0.0.3"},
		{"missing.doozer.local A", ""},
		{"1.0.0.10.in-addr.arpa PTR", "a.web.doozer.local."},
	} {
		assert.Equal(t, c.answer, dig(t, at, c.query), c.query)
	}
	etcdctl(t, cluster, "del", "/skydns/local/doozer/web/a")
	assert.Equal(t, "10.0.0.2", dig(t, at, "web.doozer.local A"))
}

// printedSettings creates the manual's user, and returns the manual's settings for the plugin.
func printedSettings(t *testing.T, cluster *testcluster.Cluster) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", printed.Block(t, "etcd.md", "user add coredns", " -save coredns.client", ""))
	cmd.Env, cmd.Stderr = append(os.Environ(), cluster.Admin.Env()...), t.Output()
	login, err := cmd.Output()
	assert.Equal(t, nil, err)
	return printed.Block(t, "etcd.md", "credentials",
		"10.0.0.1:2379 https://10.0.0.2:2379 https://10.0.0.3:2379", cluster.PortAddrs("-etcd")[0],
		"/etc/coredns/ca.pem", cluster.Admin.File, // a client file has the CA
		"PASSWORD", strings.TrimPrefix(strings.TrimSpace(string(login)), "coredns:"))
}

// startCoreDNS starts CoreDNS in this process, and returns the address of its UDP port.
func startCoreDNS(t *testing.T, settings string) string {
	t.Helper()
	caddy.Quiet, dnsserver.Quiet = true, true
	server, err := caddy.Start(caddy.CaddyfileInput{
		ServerTypeName: "dns",
		Contents: []byte(`doozer.local:0 in-addr.arpa:0 {
		bind 127.0.0.1
		patient
		` + settings + `
	}`),
	})
	assert.Equal(t, nil, err)
	t.Cleanup(func() { assert.Equal(t, nil, server.Stop()) })
	return server.Servers()[0].LocalAddr().String()
}

// answered matches the header of an answer by dig, unless CoreDNS has failed.
var answered = regexp.MustCompile(`status: (NOERROR|NXDOMAIN)`)

// dig returns the sorted records in the answer to a query. It asks only once.
func dig(t *testing.T, at, query string) string {
	t.Helper()
	port := at[strings.LastIndex(at, ":")+1:]
	args := append(strings.Fields(query), "@127.0.0.1", "-p", port, "+noall", "+comments", "+answer")
	args = append(args, "+tries=1", fmt.Sprint("+time=", patience.Seconds()))
	out, err := exec.CommandContext(t.Context(), "dig", args...).CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	assert.Tf(t, answered.Match(out), "%s: want the status NOERROR or NXDOMAIN:\n%s", query, out)

	var records []string
	for line := range strings.Lines(string(out)) {
		if words := strings.Fields(line); len(words) > 4 && line[0] != ';' {
			records = append(records, strings.Join(words[4:], " ")) // after name, time to live, class and type
		}
	}
	slices.Sort(records)
	return strings.Join(records, " ")
}

// etcdctl runs a command of etcdctl, which must succeed.
func etcdctl(t *testing.T, cluster *testcluster.Cluster, args ...string) {
	t.Helper()
	// etcdctl begins to count before it reads its environment, so the limits have to be flags.
	flags := []string{
		"--endpoints=https://" + cluster.PortAddrs("-etcd")[0],
		"--cacert=" + cluster.Admin.File, "--user=root:" + cluster.Admin.Secret,
		"--dial-timeout=" + patience.String(), "--command-timeout=" + patience.String(),
	}
	cmd := exec.CommandContext(t.Context(), "etcdctl", append(flags, args...)...)
	cmd.Env = append(os.Environ(), "ETCDCTL_API=3")
	out, err := cmd.CombinedOutput()
	assert.Equal(t, nil, err, string(out))
}
