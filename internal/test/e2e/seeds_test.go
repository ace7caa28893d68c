package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// machines are nodes with the same command line. Each has an address of its own, and all use the
// same port.
type machines struct {
	t        *testing.T
	addrs    []string
	procs    []*process // nil if the machine is off
	programs []string   // the programs that they run, if not this release's doozerd
	env      []string   // of the programs, in addition to that of the test
}

// newMachines finds addresses for n machines. They use more loopback addresses than 127.0.0.1,
// which some systems lack.
func newMachines(t *testing.T, n int) *machines {
	t.Helper()
	testenv.NeedsLoopbackRange(t)
	var hosts []string
	for i := range n {
		hosts = append(hosts, fmt.Sprintf("127.0.0.%d", i+1))
	}
	addrs, err := testcluster.FreeAddrs(hosts...)
	assert.Equal(t, nil, err)
	return &machines{t: t, addrs: addrs, procs: make([]*process, n)}
}

// on switches a machine on. It runs the command line of doc/install.md with these addresses,
// followed by args.
func (m *machines) on(i int, args ...string) {
	m.t.Helper()
	text, err := os.ReadFile("../../../doc/install.md")
	assert.Equal(m.t, nil, err)
	line := regexp.MustCompile(`\n    doozerd -data-dir \S+ -listen (\S+) -peers \S+ (-members) 3\n`).FindStringSubmatch(
		string(text))
	assert.Equal(m.t, 3, len(line))
	flags := []string{"-l", line[1], "-a", strings.Join(m.addrs, ","), line[2], strconv.Itoa(len(m.addrs)), "-w false"}
	flags = strings.Fields(strings.Replace(strings.Join(flags, " "), ":8046", m.addrs[i], 1))
	program := "doozerd"
	if m.programs != nil {
		program = m.programs[i]
	}
	m.procs[i] = startProgram(m.t, program, m.env, string(rune('A'+i)), append(flags, args...)...)
}

// off sends SIGKILL to the node.
func (m *machines) off(i int) {
	if m.procs[i] != nil {
		m.procs[i].Kill()
	}
	m.procs[i] = nil
}

// together waits until all nodes are members of one cluster, and returns its id.
func (m *machines) together() (id string, nodes []*node) {
	m.t.Helper()
	for _, p := range m.procs {
		nodes = append(nodes, serving(m.t, p).dialed(m.t))
	}
	id, _ = get(m.t, nodes[0].c, "/ctl/id")
	for _, n := range nodes {
		joined(m.t, nodes[0].c, n)
		same, _ := get(m.t, n.c, "/ctl/id")
		assert.Equal(m.t, id, same)
	}
	return id, nodes
}

// Nodes with the same command line wait for each other, report which nodes are missing, and then
// form a cluster. A node that is killed and restarted gets its slot back long before it would be
// removed. When all nodes are killed, they form a new cluster.
func TestOneCommandLine(t *testing.T) {
	t.Parallel()
	m := newMachines(t, 3)
	m.on(1)
	m.on(2)
	m.procs[1].logged(t, "msg=waiting for=\""+m.addrs[0]+": connection refused\"")
	c, err := client.Config{Pinned: true}.Dial(timed(t), m.addrs[1])
	assert.Equal(t, nil, err)
	defer c.Close()
	_, err = c.Set(timed(t), "/x", client.Clobber, nil)
	require.ErrorIs(t, err, client.ErrReadonly)
	assert.T(t, strings.HasSuffix(err.Error(), "the node waits for its cluster: see its log"), err)
	m.on(0)
	id, nodes := m.together()
	set(t, nodes[0].c, "/x", client.Missing, "kept")

	for i := range nodes {
		slot := slotOf(t, nodes[i].c, nodes[i].id)
		if i == 1 { // one of them ends cleanly
			nodes[i].Signal(syscall.SIGTERM)
			assert.Equal(t, 0, nodes[i].status(t, patience))
		}
		m.off(i)
		m.on(i)
		var again string
		again, nodes = m.together()
		assert.Equal(t, id, again)
		assert.Equal(t, slot, slotOf(t, nodes[i].c, nodes[i].id))
		got, _ := get(t, nodes[i].c, "/x")
		assert.Equal(t, "kept", got)
	}

	for i := range m.procs {
		m.off(i)
	}
	for i := range m.procs {
		m.on(i)
	}
	other, nodes := m.together()
	assert.NotEqual(t, id, other)
	_, rev := get(t, nodes[0].c, "/x")
	assert.Equal(t, int64(client.Missing), rev)
}

// The nodes form a single cluster whatever the order of their starts, and even if one is killed and
// restarted meanwhile.
func TestOneCommandLineRaced(t *testing.T) {
	t.Parallel()
	m := newMachines(t, 3)
	random := modeltest.Rand(t)
	for range 4 {
		unlucky := random.IntN(3)
		for _, i := range random.Perm(3) {
			m.on(i)
			pause(random.Duration(30 * time.Millisecond))
		}
		pause(random.Duration(150 * time.Millisecond))
		m.off(unlucky)
		pause(random.Duration(100 * time.Millisecond))
		m.on(unlucky)
		m.together()
		for i := range m.procs {
			m.off(i)
		}
	}
}

// A cluster was started with fewer members than the command line says. A node that joins it logs a
// warning, since it has no vote there.
func TestOneCommandLineFindsSmallCluster(t *testing.T) {
	t.Parallel()
	m := newMachines(t, 3)
	m.procs[0] = start(t, "A", "-l", m.addrs[0], "-w", "false")
	serving(t, m.procs[0])
	m.on(1)
	m.procs[1].logged(t,
		"level=WARN msg=\"the cluster has fewer slots for members than -members says: doozer members add makes more\" slots=1 members=3")
}

// A mistake in a command line is logged at each node that it concerns.
func TestOneCommandLineMistakes(t *testing.T) {
	t.Parallel()
	for args, says := range map[string]string{
		"-members 3":       "-members is 2 there, and 3 here",
		"-a 127.0.0.9:1":   "give all nodes the same list",
		"-c other":         "the cluster names differ",
		"-advertise FIRST": "another node answers at this node's address",
	} {
		m := newMachines(t, 2)
		m.on(0)
		m.on(1, strings.Fields(strings.ReplaceAll(args, "FIRST", m.addrs[0]))...)
		m.procs[1].logged(t, says)
	}
}
