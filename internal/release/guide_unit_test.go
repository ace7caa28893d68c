//go:build linux

package release

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
)

// The election guide's unit outlasts more quick failures than systemd allows by default, and
// releases the leadership when it stops. Its errors have their priority in the journal.
func TestElectionUnitUnderSystemd(t *testing.T) {
	const guide = "guide-election.md"
	b := bootWith(t, debsIn(t, *packages, "doozer"))
	write := func(path, text string) { b.mustRun("sh", "-c", `printf %s "$1" >"$0"`, path, text) }
	write("/etc/doozer/secrets", "DOOZER_RWSECRET=secret\n")
	b.mustRun("systemctl", "start", "systemd-journald", "doozerd")
	b.mustRun("sh", "-ec", "useradd --system billing; mkdir -p /srv/billing; cd /srv/billing\n"+
		"export DOOZER_RWSECRET=secret\n"+printed.Block(t, guide, "-save")+"\nchown -R billing .")

	const failsAtFirst = "echo >>starts; [ $(wc -l <starts) -gt 7 ] || exec doozer get /billing/absent\n"
	write("/srv/billing/worker.sh", failsAtFirst+printed.Block(t, guide, "doozer txn"))
	write("/etc/systemd/system/billing.service", printed.Block(t, guide, "[Service]", "RestartSec=2", "RestartSec=0"))
	b.mustRun("systemctl", "enable", "--now", "billing")
	b.until("the worker finishes a batch", func() bool {
		return strings.Contains(b.mustRun("journalctl", "-u", "billing"), "finished batch")
	})

	warnings := b.mustRun("journalctl", "-o", "cat", "-p", "warning", "-t", "doozer")
	assert.T(t, strings.Contains(warnings, "doozer: get /billing/absent"), warnings)
	assert.T(t, !strings.Contains(warnings, "finished batch") && !strings.Contains(warnings, "<3>"), warnings)

	b.mustRun("systemctl", "stop", "billing")
	assert.Equal(t, "Result=success", b.showUnit("billing", "Result"))
	assert.Equal(t, "", b.mustRun("doozer", "find", "/billing/leader/*"))
}
