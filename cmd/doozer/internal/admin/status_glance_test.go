package admin

import (
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/proto"
)

func glanceAt(domain, firstVersion string) string {
	now, cl := time.Now(), new(cluster)
	for _, id := range []string{"A", "B", "C"} {
		n := memberThatHears(id, 0, 0, 0)
		n.Addr, n.Role, n.Version = id+domain+":8046", "member", "v1.2.0"
		n.Says.Time, n.Says.Bytes, n.Says.MaxBytes = now, 5000, 1e9
		n.Says.Recovery = &proto.RecoveryStatus{
			On: true, Mode: proto.ModeDurable, Last: &proto.Recovered{At: now.Add(-80 * time.Hour), Complete: true},
			Own: &proto.OwnJournal{Free: 41e9, Verification: proto.Verification{
				Verified: now.Add(-12 * time.Minute), OldestTime: now.Add(-24 * time.Hour),
			}},
		}
		cl.nodes = append(cl.nodes, n)
	}
	cl.nodes[0].Version = firstVersion
	cl.computeLag()

	var b strings.Builder
	inv := &subcmd.Invocation{Out: cli.NewLineWriter(&b)}
	printVerdict(inv, health.Assess(cl.facts(nil)))
	printGlance(inv, cl)
	inv.Out.Flush()
	return b.String()
}

func TestStatusAtAGlance(t *testing.T) {
	assert.Equal(t, `well: 3 members work, and the cluster survives the loss of 1 member; the journals are up to date;
  no backup has reported. No fault was found.
ADDR    ROLE    LAG  JOURNAL  FREE   HISTORY  VERIFIED  VERSION  ANSWERS
A:8046  member  0    ok       41 GB  24h      12m ago   v1.2.0   yes
B:8046  member  0    ok       41 GB  24h      12m ago   v1.2.0   yes
C:8046  member  0    ok       41 GB  24h      12m ago   v1.2.0   yes

the store has 5.0 kB of 1.0 GB; 0 sessions; recovery is on, in the durable mode
recovered 3d ago with all durable writes
`, glanceAt("", "v1.2.0"))

	const domain, next = "-doozer.doozer.coordination.svc.cluster.local", "v1.2.1-0.20261228210000-0123456789ab"
	mixed := glanceAt(domain, next)
	assert.T(t, strings.Contains(mixed, next) && strings.Contains(mixed, "v1.2.0"), mixed)
	for line := range strings.SplitSeq(glanceAt(domain, "v1.2.0")+mixed, "\n") {
		assert.T(t, len(line) <= glanceWidth, line)
	}
}
