package e2e

import (
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// freeAddr returns an address at which no program listens.
func freeAddr(t *testing.T) string {
	t.Helper()
	addr, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	return addr
}

// replaceAll replaces the sleeper and all other members of a cluster while the sleeper is stopped.
// The last replacement listens at addr.
func replaceAll(t *testing.T, sleeper *node, others []*node, addr string) (all []*node) {
	t.Helper()
	sleeper.Signal(syscall.SIGSTOP)
	all = others
	for i, gone := range append([]*node{sleeper}, others...) {
		listen := "127.0.0.1:0"
		if i == len(others) {
			listen = addr
		}
		if gone != sleeper {
			gone.Kill()
			all = all[1:]
		}
		spare := startNode(t, string(rune('D'+i)), "-timeout", shortTimeout, "-l", listen, "-a", all[len(all)-1].addr)
		joined(t, spare.c, spare)
		awaitValue(t, spare.c, "/ctl/node/"+gone.id+"/addr", "")
		all = append(all, spare)
	}
	return all
}

// A node sleeps while all members that it knows are replaced. Then it attaches again: through the
// address in -a, or through one where a member was. It is a follower then, and may become a member
// again under its old id.
func TestAllOthersReplacedWhileAsleep(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	given := freeAddr(t)
	for name, c := range map[string]struct {
		sleeper int
		addr    func(nodes []*node) string
	}{
		"address given with -a":    {2, func([]*node) string { return given }},
		"address of one that died": {0, func(nodes []*node) string { return nodes[1].addr }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := startNode(t, "A", "-timeout", shortTimeout)
			nodes := []*node{a}
			for i, name := range []string{"B", "C"} {
				set(t, a.c, "/ctl/cal/"+name, client.Missing, "")
				nodes = append(nodes, startNode(t, name, "-timeout", shortTimeout, "-a", a.addr, "-a", given))
				joined(t, a.c, nodes[i+1])
			}

			set(t, a.c, "/before", client.Missing, "")
			sleeper := nodes[c.sleeper]
			others := append(append([]*node{}, nodes[:c.sleeper]...), nodes[c.sleeper+1:]...)
			live := replaceAll(t, sleeper, others, c.addr(nodes))
			last := set(t, live[0].c, "/while/it/slept", client.Missing, "")
			woke := time.Now()
			sleeper.Signal(syscall.SIGCONT)
			awaitValue(t, live[0].c, "/ctl/node/"+sleeper.id+"/addr", sleeper.addr)
			_, at := get(t, sleeper.c, "/while/it/slept")
			assert.Equal(t, last, at)
			t.Logf("it was back %v after it woke", ms(time.Since(woke)))
			sleeper.logged(t, "rejoining the cluster")
			follows(t, live[0], sleeper)
			set(t, live[1].c, "/ctl/cal/again", client.Missing, "")
			assert.Equal(t, "/ctl/cal/again", joined(t, live[0].c, sleeper))
		})
	}
}
