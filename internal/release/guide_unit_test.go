//go:build linux

package release

import (
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// The manual's ways to run client programs work as they are printed.
func TestClientsUnderSystemd(t *testing.T) {
	t.Parallel()
	b := bootWith(t, debsIn(t, *packages, "doozer"))
	testenv.NeedsTool(t, "nginx", "curl", "setpriv")
	b.write("/etc/doozer/secrets", "DOOZER_RWSECRET=secret\n")
	b.mustRun("systemctl", "start", "systemd-journald", "doozerd")
	checkElectionUnit(t, b)
	checkServiceUnits(t, b)
	checkPodsClientFile(t, b)
	checkResolved(t, b)
}

func (b *booted) write(path, text string) { b.mustRun("sh", "-c", `printf %s "$1" >"$0"`, path, text) }

// The election guide's unit outlasts more quick failures than systemd allows by default, and
// releases the leadership when it stops. Its errors have their priority in the journal.
func checkElectionUnit(t *testing.T, b *booted) {
	const guide = "guide-election.md"
	b.mustRun("sh", "-ec", "useradd --system billing; mkdir -p /srv/billing; cd /srv/billing\n"+
		"export DOOZER_RWSECRET=secret\n"+printed.Block(t, guide, "-save")+"\nchown -R billing .")

	const failsAtFirst = "echo >>starts; [ $(wc -l <starts) -gt 7 ] || exec doozer get /billing/absent\n"
	b.write("/srv/billing/worker.sh", failsAtFirst+printed.Block(t, guide, "doozer txn"))
	b.write("/etc/systemd/system/billing.service", printed.Block(t, guide, "[Service]", "RestartSec=2", "RestartSec=0"))
	b.mustRun("systemctl", "enable", "--now", "billing")
	b.until("the worker finishes a batch", func() bool {
		return strings.Contains(b.mustRun("journalctl", "-u", "billing"), "finished batch")
	})

	warnings := b.mustRun("journalctl", "-o", "cat", "-p", "warning", "-t", "doozer")
	assert.T(t, strings.Contains(warnings, "doozer: get /billing/absent"), warnings)
	assert.T(t, !strings.Contains(warnings, "finished batch") && !strings.Contains(warnings, "<3>"), warnings)

	b.mustRun("systemctl", "stop", "billing")
	assert.Equal(t, "Result=success", b.showUnit("billing", "Result"))
	assert.Equal(t, "", b.mustRun("DOOZER_RWSECRET=secret", "doozer", "find", "/billing/leader/*"))
}

// One unit lists a server while it runs, and the other takes that list to nginx.
func checkServiceUnits(t *testing.T, b *booted) {
	const guide = "guide-deployment.md"
	b.mustRun("sh", "-ec", "useradd --system web; mkdir -p /srv/web; cd /srv/web\n"+
		"export DOOZER_RWSECRET=secret\n"+printed.Block(t, guide, "-save")+
		"chown web server.client; install /dev/null server; rm -f /etc/nginx/sites-enabled/*")
	b.write("/srv/web/server", "#!/bin/sh\nexec sleep infinity\n")
	b.write("/srv/web/web.tmpl", `server { listen 8001; return 200 "[{{range gets "/services/web/*"}}{{.Value}}{{end}}]"; }`)
	b.write("/etc/systemd/system/web.service", printed.Block(t, guide, "=doozer register", "-drain 5", "-drain 1",
		"-check-tcp 10.0.1.1:9001", "-check-tcp 127.0.0.1:8001")) // nginx answers in the place of the server
	b.write("/etc/systemd/system/list.service", printed.Block(t, guide, "=doozer template"))
	awaitList := func(want string) {
		b.until("nginx has the list "+want, func() bool {
			got, _ := b.run("curl", "-s", "127.0.0.1:8001")
			return got == want
		})
	}

	b.mustRun("systemctl", "start", "nginx")
	b.mustRun("systemctl", "enable", "--now", "web", "list")
	awaitList("[10.0.1.1:9001]")
	b.mustRun("systemctl", "stop", "web")
	assert.Equal(t, "Result=success", b.showUnit("web", "Result"))
	awaitList("[]")
}

// A kubelet mounts a Secret as links to files of root and the pod's group. The test does that in
// its place, with the printed values.
func checkPodsClientFile(t *testing.T, b *booted) {
	spec := printed.Block(t, "kubernetes.md", "defaultMode")
	field := func(name string) string { return regexp.MustCompile(name + `: ([^,}]+)`).FindStringSubmatch(spec)[1] }
	writeWith := func(mode string) (string, error) {
		b.mustRun("sh", "-ec", `install -D -g $1 -m $2 /srv/web/server.client $0/..data/web.client
			ln -sf ..data/web.client $0`, field("mountPath"), field("fsGroup"), mode)
		return b.run("DOOZER_CLIENT_FILE="+field("value"), "setpriv", "--reuid=4711", "--regid=4711",
			"--groups="+field("fsGroup"), "doozer", "put", "/services/web/pod", "10.0.1.2:80")
	}

	out, err := writeWith(field("defaultMode"))
	assert.Equal(t, nil, err, out)
	out, err = writeWith("0644")
	assert.T(t, err != nil && strings.Contains(out, "defaultMode"), out)
}
