package e2e

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// startDNS starts a node that answers DNS queries, and returns the address for these.
func startDNS(t *testing.T, args ...string) (n *node, dns string) {
	t.Helper()
	dns = freeAddr(t)
	return startNode(t, "A", append(args, "-dns", dns)...), dns
}

// dig returns the sorted lines of dig's short output.
func dig(t *testing.T, dns string, args ...string) []string {
	t.Helper()
	host, port, err := net.SplitHostPort(dns)
	assert.Equal(t, nil, err)
	out, err := exec.CommandContext(timed(t), "dig",
		append([]string{"+short", "@" + host, "-p", port}, args...)...).CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	lines := strings.Fields(strings.ReplaceAll(strings.TrimSpace(string(out)), " ", "_"))
	slices.Sort(lines)
	return lines
}

// All members are killed, and a follower still answers, by TCP if there are too many addresses for
// UDP.
func TestDNSWithoutMajority(t *testing.T) {
	testenv.NeedsTool(t, "dig")
	t.Parallel()
	dns := freeAddr(t)
	nodes := startCluster(t, 2)
	last := startNode(t, "C", "-a", nodes[0].addr, "-dns", dns)
	for i := range 200 {
		set(t, last.c, fmt.Sprintf("/services/many/%d", i), client.Missing, fmt.Sprintf("10.0.0.%d:80", i))
	}

	set(t, last.c, "/services/web/a", client.Missing, `{"host":"10.0.0.1","port":80,"priority":1,"weight":512}`)
	for _, n := range nodes {
		n.Kill()
	}

	poll.UntilNil(t, "web.doozer has its address", func() error {
		if got := dig(t, dns, "web.doozer"); !slices.Equal([]string{"10.0.0.1"}, got) {
			return fmt.Errorf("it has %v", got)
		}
		return nil
	})
	assert.Equal(t, []string{"1_512_80_10-0-0-1-80.web.doozer."}, dig(t, dns, "_web._tcp.doozer", "SRV"))
	assert.Equal(t, 200, len(dig(t, dns, "many.doozer"))) // by TCP
}

// webServer is an HTTP server that is registered. It answers with its id.
type webServer struct {
	addr   string
	entry  *client.Registration
	server *http.Server
}

func startWebServer(t *testing.T, c *client.Client, id, addr string) *webServer {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	assert.Equal(t, nil, err)
	s := &webServer{
		addr: addr,
		server: &http.Server{
			Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, id) }),
		},
	}

	go func() { _ = s.server.Serve(l) }()
	t.Cleanup(func() { s.server.Close() })
	s.entry, err = c.Register(timed(t), "/services/web", id, []byte(addr))
	assert.Equal(t, nil, err)
	return s
}

// stop ends a server in the proper order: it stays up until its clients have noticed.
func (s *webServer) stop(t *testing.T, gone func()) {
	t.Helper()
	assert.Equal(t, nil, s.entry.Close(timed(t)))
	gone()
	s.server.Close()
}

// awaitServers sends requests to a proxy until exactly these servers answer them.
func awaitServers(t *testing.T, url string, want ...string) {
	t.Helper()
	poll.UntilNil(t, fmt.Sprintf("%v answer", want), func() error {
		seen := make(map[string]bool)
		for range 12 {
			id, err := fetch(url)
			if err != nil {
				return err
			}
			seen[id] = true
		}
		if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(want, got) {
			return fmt.Errorf("%v answer", got)
		}
		return nil
	})
}

// fetch returns the body of an answer with status 200.
func fetch(url string) (string, error) {
	hc := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := hc.Get(url)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return string(body), err
}

// manualConfig returns the configuration in a section of doc/services.md, with other addresses.
func manualConfig(t *testing.T, heading string, replace ...string) string {
	t.Helper()
	page, err := os.ReadFile("../../../doc/services.md")
	assert.Equal(t, nil, err)
	m := regexp.MustCompile("(?s)\n## " + heading + "\n.*?\n```\n(.*?)```").FindStringSubmatch(string(page))
	assert.T(t, m != nil, heading)
	for i := 0; i < len(replace); i += 2 {
		assert.T(t, strings.Contains(m[1], replace[i]), replace[i])
	}
	return strings.NewReplacer(replace...).Replace(m[1])
}

func writeConfig(t *testing.T, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "conf")
	assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// HAProxy follows SRV records, with the configuration in the manual: servers with any port come and
// go without a reload.
func TestHAProxyFollowsServices(t *testing.T) {
	testenv.NeedsTool(t, "haproxy")
	t.Parallel()
	n, dns := startDNS(t)
	a := startWebServer(t, n.c, "a", freeAddr(t))
	startWebServer(t, n.c, "b", freeAddr(t))
	front := freeAddr(t)
	conf := "defaults\n    mode http\n    timeout connect 1s\n    timeout client 5s\n    timeout server 5s\n\nfrontend front\n    bind " + front +
		"\n    default_backend web\n\n" + manualConfig(t, "HAProxy", "10.0.0.1:8053", dns, "10.0.0.2:8053", dns)
	startCommand(t, "HAProxy", exec.Command("haproxy", "-db", "-f", writeConfig(t, conf)))
	awaitServers(t, "http://"+front, "a", "b")
	startWebServer(t, n.c, "c", freeAddr(t))
	awaitServers(t, "http://"+front, "a", "b", "c")
	a.stop(t, func() { awaitServers(t, "http://"+front, "b", "c") })
	awaitServers(t, "http://"+front, "b", "c")
}

// nginx follows A records, with the configuration in the manual, if all servers have the same port.
func TestNginxFollowsServices(t *testing.T) {
	testenv.NeedsTool(t, "nginx")
	testenv.NeedsLoopbackRange(t)
	t.Parallel()
	n, dns := startDNS(t)
	hosts := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}
	addrs, err := testcluster.FreeAddrs(hosts...)
	assert.Equal(t, nil, err)
	_, port, err := net.SplitHostPort(addrs[0])
	assert.Equal(t, nil, err)
	a := startWebServer(t, n.c, "a", addrs[0])
	startWebServer(t, n.c, "b", addrs[1])
	front, dir := freeAddr(t), t.TempDir()
	conf := "daemon off;\nmaster_process off;\npid " + dir +
		"/pid;\nerror_log stderr;\nevents {}\nhttp {\naccess_log off;\n"

	for _, name := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		conf += name + "_temp_path " + dir + "/" + name + ";\n"
	}
	conf += manualConfig(t, "nginx", "listen 8000", "listen "+front, "10.0.0.1:8053 10.0.0.2:8053",
		dns, ":8080", ":"+port) + "}\n"
	startCommand(t, "nginx", exec.Command("nginx", "-e", "stderr", "-p", dir, "-c", writeConfig(t, conf)))
	awaitServers(t, "http://"+front, "a", "b")
	startWebServer(t, n.c, "c", addrs[2])
	awaitServers(t, "http://"+front, "a", "b", "c")
	a.stop(t, func() { awaitServers(t, "http://"+front, "b", "c") })
	awaitServers(t, "http://"+front, "b", "c")
}

// dnsmasq passes queries for services on to the nodes, with the configuration in the manual.
func TestDnsmasqForwardsQueries(t *testing.T) {
	testenv.NeedsTool(t, "dnsmasq", "dig")
	t.Parallel()
	n, dns := startDNS(t)
	set(t, n.c, "/services/web/a", client.Missing, "10.0.0.1:80")
	front := freeAddr(t)
	_, port, err := net.SplitHostPort(front)
	assert.Equal(t, nil, err)
	servers := manualConfig(t, "dnsmasq", "10.0.0.1#8053", strings.Replace(dns, ":", "#", 1), "10.0.0.2#8053",
		strings.Replace(dns, ":", "#", 1))
	conf := "no-resolv\nno-hosts\nuser=\nbind-interfaces\nlisten-address=127.0.0.1\nport=" + port + "\n" + servers
	startCommand(t, "dnsmasq", exec.Command("dnsmasq", "--keep-in-foreground", "--pid-file",
		"--conf-file="+writeConfig(t, conf)))
	poll.UntilNil(t, "dnsmasq has the address", func() error {
		out, err := exec.CommandContext(timed(t), "dig", "+short", "+tries=1", "+time=1", "@127.0.0.1", "-p", port,
			"web.doozer").CombinedOutput()
		if err == nil && strings.TrimSpace(string(out)) != "10.0.0.1" {
			err = fmt.Errorf("it has %q", out)
		}
		return err
	})
}

// Prometheus follows a service, with the configuration in the manual.
func TestPrometheusFollowsServices(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.NeedsTool(t, "prometheus")
	t.Parallel()
	n := startNode(t, "A", "-w", "127.0.0.1:0")
	a := startWebServer(t, n.c, "a", freeAddr(t))
	front := freeAddr(t)
	conf := writeConfig(t, manualConfig(t, "Prometheus", "http://10.0.0.1:8080/", n.web, "10s", "1s"))
	startCommand(t, "Prometheus", exec.Command("prometheus", "--config.file="+conf, "--storage.tsdb.path="+t.TempDir(),
		"--web.listen-address="+front))
	await := func(url string, want bool) {
		t.Helper()
		poll.UntilNil(t, fmt.Sprintf("Prometheus asks %s: %v", url, want), func() error {
			targets, err := fetch("http://" + front + "/api/v1/targets?state=active")
			if err == nil && strings.Contains(targets, url) != want {
				err = errors.New(targets)
			}
			return err
		})
	}
	await("http://"+a.addr+"/metrics", true)
	a.stop(t, func() { await("http://"+a.addr+"/metrics", false) })
}
