//go:build linux

package release

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Programs find a service through systemd-resolved and Unbound, also while Doozer is down. The
// interface's name server answers for other domains, and is never asked for a service.
func checkResolved(t *testing.T, b *booted) {
	const page = "dns.md"
	testenv.NeedsTool(t, "resolvectl", "dbus-daemon", "unbound", "dnsmasq", "dig", "ip")
	installResolved(t, b)
	b.mustRun("sh", "-ec", `ip link add lan type veth peer name far; ip link set lan up; ip link set far up
		for host in 1 2 3; do ip addr add 10.0.0.$host/24 dev lan; done
		rm -f /etc/unbound/unbound.conf.d/*; mkdir -p /etc/systemd/resolved.conf.d`)
	b.mustRun("dnsmasq", "--conf-file=/dev/null", "--no-resolv", "--bind-interfaces", "--listen-address=10.0.0.1",
		"--address=/#/10.0.2.1", "--log-queries", "--log-facility=/run/queries")

	b.mustRun("DOOZER_RWSECRET=secret", "sh", "-ec", printed.Block(t, page, "user add discovery"))
	b.mustRun("sh", "-c", `printf %s "$0" >>/etc/doozer/doozerd.conf`, printed.Block(t, page, "dns-user ="))
	b.write("/etc/unbound/unbound.conf.d/doozer.conf", printed.Block(t, page, "serve-expired"))
	b.write("/etc/unbound/unbound.conf.d/offline.conf", "server:\nlocal-zone: . refuse\nlocal-zone: doozer transparent\n")
	b.write("/etc/systemd/resolved.conf.d/doozer.conf", printed.Block(t, page, "[Resolve]"))
	b.mustRun("systemctl", "restart", "doozerd", "unbound", "systemd-resolved")
	b.until("the interface has a name server", func() bool {
		_, err := b.run("resolvectl", "dns", "lan", "10.0.0.1")
		return err == nil
	})

	awaitAnswer := func(command, want string) {
		b.until(command+" prints "+want, func() bool {
			got, _ := b.run(strings.Fields(command)...)
			return strings.Contains(got, want)
		})
	}
	awaitAnswer("getent ahostsv4 www.example.com.", "10.0.2.1")
	for _, addr := range []string{"10.0.1.3", "10.0.1.4"} { // no cache keeps the first one
		b.mustRun("DOOZER_RWSECRET=secret", "doozer", "put", "/services/web/a", addr+":80")
		awaitAnswer("dig @127.0.0.53 web.doozer", addr)
	}
	awaitAnswer("dig @127.0.0.53 _web._tcp.doozer SRV", "80 10-0-1-4-80.web.doozer.")

	b.mustRun("systemctl", "stop", "doozerd")
	b.mustRun("sleep", "2") // the records expire
	awaitAnswer("getent ahostsv4 web.doozer", "10.0.1.4")

	queries := b.mustRun("cat", "/run/queries")
	require.Contains(t, queries, "www.example.com")
	assert.T(t, !strings.Contains(queries, ".doozer"), queries)
}

// installResolved makes systemd-resolved the resolver of a booted host. "make tools" has only unpacked
// its package, which would take over the resolver of the real machine.
func installResolved(t *testing.T, b *booted) {
	link, err := exec.LookPath("resolvectl")
	assert.Equal(t, nil, err)
	program, err := filepath.EvalSymlinks(link)
	assert.Equal(t, nil, err)
	if unpacked := strings.TrimSuffix(program, "/usr/bin/resolvectl"); unpacked != "" {
		says(t, "tar", "-C", unpacked, "-cf", b.path("/resolved.tar"), ".")
		b.mustRun("tar", "-C", "/", "--keep-directory-symlink", "-xf", "/resolved.tar")
	}
	b.mustRun("sh", "-ec", `ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
		systemd-sysusers systemd-resolve.conf; systemctl daemon-reload; systemctl start dbus.socket dbus`)
}
