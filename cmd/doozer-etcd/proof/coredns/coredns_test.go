// Package coredns tests doozer-etcd with CoreDNS, whose plugin etcd answers DNS queries from
// records in etcd.
package coredns

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/coredns/caddy"
	"github.com/coredns/coredns/core/dnsserver"
	_ "github.com/coredns/coredns/plugin/bind"
	_ "github.com/coredns/coredns/plugin/etcd"

	"github.com/ha/doozer/cmd/doozer-etcd/proof/servers"
	"github.com/ha/doozer/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

func TestTrackPrograms(t *testing.T) { servers.Track(t) }

// TestRecords writes records with etcdctl, and reads them with dig.
func TestRecords(t *testing.T) {
	testenv.NeedsTool(t, "etcdctl", "dig")
	etcds := servers.Start(t, 1).Addrs()
	at := startCoreDNS(t, etcds)
	for _, record := range [][]string{
		{"/skydns/local/doozer/web/a", `{"host":"10.0.0.1","port":80}`},
		{"/skydns/local/doozer/web/b", `{"host":"10.0.0.2","port":81}`},
		{"/skydns/local/doozer/webmail", `{"host":"10.0.0.3"}`},
		{"/skydns/arpa/in-addr/10/0/0/1", `{"host":"a.web.doozer.local"}`},
	} {
		run(t, "etcdctl", "--endpoints", etcds[0], "put", record[0], record[1])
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
	run(t, "etcdctl", "--endpoints", etcds[0], "del", "/skydns/local/doozer/web/a")
	assert.Equal(t, "10.0.0.2", dig(t, at, "web.doozer.local A"))
}

// startCoreDNS starts CoreDNS in this process, and returns the address of its UDP port.
func startCoreDNS(t *testing.T, etcds []string) string {
	t.Helper()
	caddy.Quiet, dnsserver.Quiet = true, true
	server, err := caddy.Start(caddy.CaddyfileInput{
		ServerTypeName: "dns",
		Contents: []byte(`doozer.local:0 in-addr.arpa:0 {
		bind 127.0.0.1
		etcd {
			endpoint http://` + strings.Join(etcds, " http://") + `
		}
	}`),
	})
	assert.Equal(t, nil, err)
	t.Cleanup(func() { assert.Equal(t, nil, server.Stop()) })
	return server.Servers()[0].LocalAddr().String()
}

// dig returns the sorted answers to a query.
func dig(t *testing.T, at, query string) string {
	t.Helper()
	port := at[strings.LastIndex(at, ":")+1:]
	lines := strings.Split(strings.TrimSpace(run(t, "dig",
		append(strings.Fields(query), "@127.0.0.1", "-p", port, "+short")...)), "\n")
	slices.Sort(lines)
	return strings.Join(lines, " ")
}

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = append(os.Environ(), "ETCDCTL_API=3")
	out, err := cmd.CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	return string(out)
}
