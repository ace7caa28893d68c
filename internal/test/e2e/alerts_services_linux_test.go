package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A real Prometheus, with only the secret for metrics, names the services that have lost their last
// usable instance.
func TestAlertsOfServices(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for scrapes, and for a session to expire")
	}
	if _, err := exec.LookPath("prometheus"); err != nil {
		testenv.SkipWithout(t, "prometheus")
	}
	t.Parallel()
	m := newMonitored(t)
	for i := range m.procs {
		m.start(i)
	}
	serving(t, m.procs[0])

	// The alert about the unusable instance, which comes last, shows that Prometheus has seen all.
	m.run("doozer put /services/steady/a h:1; doozer put /services/moved/a h:1")
	crashing := m.register("crashed/a", "h:1")
	m.register("drained/a", "h:1")
	m.run("doozer put /services/wrong/a 0.0.0.0:80")
	m.awaitServiceAlerts("DoozerInstancesUnusable wrong")

	crashing.Kill()
	m.run("doozer drain -f drained/a; doozer put /services/moved/a :80; doozer rm /services/wrong/a")
	down := []string{
		"DoozerInstancesUnusable moved",
		"DoozerServiceDown crashed", "DoozerServiceDown drained", "DoozerServiceDown moved",
	}
	m.awaitServiceAlerts(down...)
	m.run("! doozer services crashed")

	// Neither the loss nor the restart of a node changes an alert.
	m.procs[2].Kill()
	m.awaitAlert("DoozerNodeDown", true)
	m.awaitServiceAlerts(down...)
	m.start(2)
	m.awaitAlert("DoozerNodeDown", false)
	m.awaitServiceAlerts(down...)

	m.register("crashed/a", "h:1")
	m.run("doozer undrain drained/a; doozer put /services/moved/a h:2")
	m.awaitServiceAlerts()

	// Without nodes, all series are gone, but no service is known to be down.
	for _, p := range m.procs {
		p.Kill()
	}
	m.awaitAlert("DoozerDown", true)
	m.awaitServiceAlerts()
}

// register starts a server with a health check, and waits until it is listed.
func (m *monitored) register(instance, address string) *process {
	p := startProgram(m.t, "doozer", m.clientEnv(monitoredRW), instance,
		"register", "-check", "true", instance, address, "sleep", "600")
	p.logged(m.t, "healthy, and listed")
	m.run("until doozer stat /services/" + instance + "; do sleep 0.1; done")
	return p
}

// awaitServiceAlerts waits until exactly these alerts about services fire, each given as "<name>
// <service>", in sorted order.
func (m *monitored) awaitServiceAlerts(want ...string) {
	m.t.Helper()
	m.await(strings.Join(want, ", "), func() error {
		alerts, err := m.firingAlerts()
		var got []string
		for _, a := range alerts {
			if service := a.Labels["service"]; service != "" {
				got = append(got, a.Labels["alertname"]+" "+service)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("the alerts are %q, %v", got, err)
		}
		return err
	})
}
