package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/printed"
)

// startCallers starts each program for which the manual has settings that find a service.
func (s *site) startCallers(t *testing.T) {
	t.Helper()
	cache, front := s.startUnbound(t), freeAddr(t)
	startNginx(t, printed.Block(t, "dns.md", "proxy_pass",
		"8000", front, "127.0.0.1:5335", cache, "8080", portOfAddr(s.servers[0])))
	s.callers = []caller{
		proxyCaller("HAProxy", s.startHAProxy(t)),
		proxyCaller("nginx with a template", s.startTemplatedNginx(t)),
		s.dnsCaller(t, "Unbound", cache),
		s.dnsCaller(t, "dnsmasq", startDnsmasq(t, cache)),
		proxyCaller("nginx with DNS", front),
		s.startScraper(t),
	}
}

func portOfAddr(addr string) string { return addr[strings.LastIndex(addr, ":")+1:] }

// nodeReplacements pairs the manual's addresses of the nodes with real ones, for printed.Block. The
// port begins with its separator, as in ":8053".
func nodeReplacements(port string, addrs []string) (pairs []string) {
	for i, addr := range addrs {
		pairs = append(pairs, fmt.Sprint("10.0.0.", i+1, port), strings.Replace(addr, ":", port[:1], 1))
	}
	return pairs
}

func writeConfig(t *testing.T, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "conf")
	assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func proxyCaller(name, addr string) caller {
	return caller{name, func() ([]string, error) {
		server, err := fetch("http://" + addr)
		return []string{server}, err
	}}
}

// dnsCaller asks for A and AAAA records, as programs do. Both queries need an answer.
func (s *site) dnsCaller(t *testing.T, name, addr string) caller {
	resolver := &net.Resolver{PreferGo: true, StrictErrors: true}
	resolver.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	return caller{name, func() (servers []string, _ error) {
		hosts, err := resolver.LookupHost(t.Context(), "web.doozer.")
		for _, host := range hosts {
			servers = append(servers, net.JoinHostPort(host, portOfAddr(s.servers[0])))
		}
		return servers, err
	}}
}

// startHAProxy returns the address of a frontend, which also has the states of the servers at /stats.
func (s *site) startHAProxy(t *testing.T) (front string) {
	t.Helper()
	front = freeAddr(t)
	settings := printed.Block(t, "dns.md", "server-template", nodeReplacements(":8053", s.PortAddrs("-dns"))...)
	conf := "defaults\n mode http\n timeout connect 5s\n timeout client 1m\n timeout server 1m\n" +
		"frontend front\n bind " + front + "\n stats uri /stats\n default_backend web\n" + settings
	startCommand(t, "HAProxy", exec.Command("haproxy", "-db", "-f", writeConfig(t, conf)))
	return front
}

// startUnbound confines Unbound to loopback.
func (s *site) startUnbound(t *testing.T) (addr string) {
	t.Helper()
	addr = freeAddr(t)
	conf := printed.Block(t, "dns.md", "serve-expired",
		append(nodeReplacements("@8053", s.PortAddrs("-dns")), "5335", portOfAddr(addr))...) + `server:
		username: ""
		chroot: ""
		directory: ""
		pidfile: ""
		use-syslog: no
		do-ip6: no
		outgoing-interface: 127.0.0.1
		do-not-query-localhost: no
	`
	startCommand(t, "Unbound", exec.Command("unbound", "-d", "-c", writeConfig(t, conf)))
	return addr
}

func startDnsmasq(t *testing.T, cache string) (addr string) {
	t.Helper()
	addr = freeAddr(t)
	conf := "no-resolv\nno-hosts\nuser=\nbind-interfaces\nlisten-address=127.0.0.1\nport=" + portOfAddr(addr) + "\n" +
		printed.Block(t, "dns.md", "server=/doozer/", "5335", portOfAddr(cache))
	startCommand(t, "dnsmasq", exec.Command("dnsmasq", "--keep-in-foreground", "--pid-file",
		"--conf-file="+writeConfig(t, conf)))
	return addr
}

// startNginx starts nginx with these settings in its section http.
func startNginx(t *testing.T, settings string) {
	t.Helper()
	conf := "daemon off;\nmaster_process off;\npid pid;\nerror_log stderr;\nevents {}\nhttp {\naccess_log off;\n"
	for _, name := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		conf += name + "_temp_path tmp;\n"
	}
	startCommand(t, "nginx", exec.Command("nginx", "-e", "stderr", "-p", t.TempDir(),
		"-c", writeConfig(t, conf+settings+"}\n")))
}

func (s *site) startTemplatedNginx(t *testing.T) (front string) {
	t.Helper()
	dir, front := t.TempDir(), freeAddr(t)
	template := printed.Block(t, "guide-deployment.md", "listen 8001", "8001", front)
	assert.Equal(t, nil, os.WriteFile(dir+"/nginx.tmpl", []byte(template), 0o644))
	t.Cleanup(func() { stopNginx(t, dir) })
	cmd := exec.Command("sh", "-ec", printed.Block(t, "guide-deployment.md", "exec doozer template", "-t 5", "-t 300"))
	cmd.Dir, cmd.Env = dir, append(os.Environ(), s.User.Env()...)
	startCommand(t, "proxy.sh", cmd)
	return front
}

// stopNginx stops the nginx that the deployment guide's script has started in dir.
func stopNginx(t *testing.T, dir string) {
	text, err := os.ReadFile(dir + "/nginx.pid")
	assert.Equal(t, nil, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, syscall.Kill(pid, syscall.SIGTERM))
}

// startPrometheus starts Prometheus with the settings of a page, and returns the URL of its API.
func (s *site) startPrometheus(t *testing.T, page string, replacements ...string) (api string) {
	t.Helper()
	replacements = append(replacements, nodeReplacements(":8080", httpAddrs(s.Cluster))...)
	conf := printed.Block(t, page, "scrape_configs", append(replacements, "/etc/prometheus/doozer-ca.pem", s.CA)...)
	front := freeAddr(t)
	startCommand(t, "Prometheus", exec.Command("prometheus", "--config.file="+writeConfig(t, conf),
		"--storage.tsdb.path="+t.TempDir(), "--web.listen-address="+front))
	return "http://" + front + "/api/v1/"
}

// startScraper starts a Prometheus that scrapes the service.
func (s *site) startScraper(t *testing.T) caller {
	t.Helper()
	api := s.startPrometheus(t, "dns.md", "/etc/prometheus/discovery-secret", writeConfig(t, s.secret), "10s", "1s")
	return caller{"Prometheus", func() (servers []string, _ error) {
		body, err := fetch(api + "targets?state=active")
		if err != nil {
			return nil, err
		}
		var answer struct {
			Data struct {
				ActiveTargets []struct{ Labels struct{ Instance string } }
			}
		}
		err = json.Unmarshal([]byte(body), &answer)
		for _, target := range answer.Data.ActiveTargets {
			servers = append(servers, target.Labels.Instance)
		}
		if len(servers) > len(s.servers) {
			return nil, fmt.Errorf("it scrapes a server twice: %v", servers)
		}
		return servers, err
	}}
}

// startMonitor starts a Prometheus that scrapes the nodes, and evaluates the alerts.
func (s *site) startMonitor(t *testing.T) (api string) {
	t.Helper()
	file, err := os.ReadFile(s.File)
	assert.Equal(t, nil, err)
	secret := regexp.MustCompile(`(?m)^DOOZER_METRICS_SECRET *= *(\S+)`).FindSubmatch(file)
	assert.T(t, secret != nil, "the cluster file has no secret for metrics")
	alerts, err := filepath.Abs("../../../doc/prometheus/alerts.yml")
	assert.Equal(t, nil, err)
	return s.startPrometheus(t, "operations.md", "/etc/prometheus/doozer-secret", writeConfig(t, string(secret[1])),
		"/etc/prometheus/doozer-alerts.yml", alerts, "10.0.0.4:8090", freeAddr(t))
}

// awaitQuery waits until a query of Prometheus has a result.
func awaitQuery(t *testing.T, api, query string) {
	t.Helper()
	poll.Limit(3*patience).Until(t, query, func() bool {
		answer, err := fetch(api + "query?query=" + url.QueryEscape(query))
		return err == nil && strings.Contains(answer, `"value"`)
	})
}
