package robustness

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/seeded"
)

// fault is a kind of fault.
type fault struct {
	// inject disturbs a cluster, and ends the disturbance. It returns what it has done.
	inject    func(context.Context, *cluster) (string, error)
	cutsLinks bool
}

// faults returns one fault of each kind.
func faults() []fault {
	return []fault{
		{inject: killSome}, {inject: pauseSome}, {inject: partition, cutsLinks: true},
		{inject: restartInTurn}, {inject: cutPower},
	}
}

// writesInFault is how many new revisions the majority has to show before a fault of one host ends.
// So the other host is behind when it returns, however slow the machine is.
const writesInFault = 3

// chooseHosts returns the hosts in a random order.
func (c *cluster) chooseHosts() (first, second, third *host) {
	order := c.rand.Perm(members)
	return c.hosts[order[0]], c.hosts[order[1]], c.hosts[order[2]]
}

// choosePrograms returns the node of a host, its server, or both.
func (h *host) choosePrograms(random seeded.Rand) []*program {
	return [][]*program{{h.node}, {h.server}, {h.node, h.server}}[random.IntN(3)]
}

// endure lets a fault last while a host of the majority takes writes, and for a random time. That
// can be above the second after which a server leaves a silent node.
func (h *host) endure(ctx context.Context, random seeded.Rand) error {
	end := time.Now().Add(random.Duration(1500 * time.Millisecond))
	err := h.awaitWrites(ctx, writesInFault)
	wait.Sleep(ctx, time.Until(end))
	return err
}

func killSome(ctx context.Context, c *cluster) (string, error) {
	victim, other, _ := c.chooseHosts()
	programs := victim.choosePrograms(c.rand)
	what := fmt.Sprint("kill ", programs)
	kill(programs...)
	if err := other.endure(ctx, c.rand); err != nil {
		return what, err
	}
	return what, c.start(ctx, programs...)
}

func pauseSome(ctx context.Context, c *cluster) (string, error) {
	victim, other, _ := c.chooseHosts()
	programs := victim.choosePrograms(c.rand)
	signal(syscall.SIGSTOP, programs...)
	defer signal(syscall.SIGCONT, programs...)
	return fmt.Sprint("pause ", programs), other.endure(ctx, c.rand)
}

// partition cuts a host off from the others or, less often, from one of them. Clients still reach
// its server.
func partition(ctx context.Context, c *cluster) (string, error) {
	victim, second, third := c.chooseHosts()
	from := []*program{second.node}
	if c.rand.IntN(4) > 0 {
		from = append(from, third.node)
	}
	for _, p := range from {
		c.net.cut(victim.node.host, p.host)
	}
	defer c.net.restore()
	return fmt.Sprintf("partition %v from %v", victim.node, from), third.endure(ctx, c.rand)
}

// restartInTurn restarts the programs of one host after the other, as an upgrade does.
func restartInTurn(ctx context.Context, c *cluster) (string, error) {
	const what = "rolling restart"
	for _, h := range c.hosts {
		for _, p := range []*program{h.server, h.node} {
			if err := p.stop(ctx); err != nil {
				return what, err
			}
		}
		if err := c.start(ctx, h.node, h.server); err != nil {
			return what, err
		}
		if err := c.awaitService(ctx); err != nil {
			return what, err
		}
	}
	return what, nil
}

// cutPower kills all nodes and journals at once. In half of the cases the servers run on other
// machines, and their watches have to continue.
func cutPower(ctx context.Context, c *cluster) (string, error) {
	what, programs := "power cut", c.programs()
	if c.rand.IntN(2) == 0 {
		what, programs = "power cut of the nodes", nil
		for _, h := range c.hosts {
			programs = append(programs, h.node)
		}
	}
	kill(programs...)
	return what, c.start(ctx, programs...)
}
