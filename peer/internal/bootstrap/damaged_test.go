package bootstrap

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/peer/internal/recovery"
)

func TestWhichClusterRepairsDamagedJournal(t *testing.T) {
	const refused, freely, keeps = recovery.Refused, recovery.Freely, recovery.Discarding
	own := recovery.State{Root: "A", Cluster: "A", First: 1, Rev: 100, Durable: 90}
	after := func(f ctl.Fork) recovery.State {
		f.From, f.To = "A", "B"
		return recovery.State{Root: "A", Cluster: "B", First: 1000, Line: lineage.Line{f}}
	}
	for _, c := range []struct {
		name              string
		next              recovery.State
		withState, withID recovery.Following
	}{
		{"its own", own, freely, freely},
		{"a recovery", after(ctl.Fork{Kind: ctl.ForkRecovered, Last: 100}), freely, freely},
		{"an old disk", after(ctl.Fork{Kind: ctl.ForkRecovered, Last: 89}), refused, keeps},
		{"a restore", after(ctl.Fork{Kind: ctl.ForkRestored, Last: 100}), refused, refused},
		{"a foreign one", recovery.State{Root: "X", Cluster: "X", First: 1000}, refused, refused},
	} {
		assert.Equal(t, c.withState, remains{"J", "A", 100, own}.following(c.next), c.name)
		assert.Equal(t, c.withID, remains{journal: "J", cluster: "A", rev: 100}.following(c.next), c.name)
		assert.Equal(t, keeps, remains{journal: "J", rev: 100}.following(c.next), c.name)
		assert.Equal(t, freely, remains{}.following(c.next), c.name)
	}
}
