package e2e

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/miekg/dns"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Resolvers keep the answer that a service does not exist, and ask no other node. So a node gives
// it only if that is true.

// askDNS asks a node once for web.doozer, and returns the sorted addresses, or why there are none.
func askDNS(t *testing.T, addr string) string {
	t.Helper()
	r, _, err := (&dns.Client{Timeout: patience / 2}).ExchangeContext(timed(t),
		new(dns.Msg).SetQuestion("web.doozer.", dns.TypeA), addr)
	if err != nil {
		return "no answer"
	}
	var addrs []string
	for _, record := range r.Answer {
		addrs = append(addrs, record.(*dns.A).A.String())
	}
	slices.Sort(addrs)
	return fmt.Sprint(dns.RcodeToString[r.Rcode], addrs)
}

// Answers of a node.
const (
	noTree = "SERVFAIL[]"
	hasWeb = "NOERROR[10.0.0.1]"
)

// answersOnly asks a node until it answers want. It fails if the node answers anything before that
// which is not in others.
func answersOnly(t *testing.T, addr, want string, others ...string) {
	t.Helper()
	poll.UntilNil(t, addr+" answers "+want, func() error {
		got := askDNS(t, addr)
		if got == want {
			return nil
		}
		if !slices.Contains(others, got) {
			t.Fatalf("%s answers %s", addr, got)
		}
		return fmt.Errorf("it answers %s", got)
	})
}

// While a cluster recovers, a node that has no tree yet refuses to answer. A node that still has
// one answers all the time.
func TestDNSWhileClusterRecovers(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := startHosts(t, 3)
	h.writeToDisks(t, "/services/web/a", "10.0.0.1:80")
	id, addr := h.clusterID(t), freeAddr(t)

	h.cutPower(0, 1, 2)
	h.start(2, "-dns", addr)
	answersOnly(t, addr, noTree, "no answer")
	h.procs[2].logged(t, "waiting")
	assert.Equal(t, noTree, askDNS(t, addr))
	h.start(0)
	h.start(1)
	answersOnly(t, addr, hasWeb, noTree)
	id = h.continues(t, id)

	for _, p := range h.procs {
		joined(t, h.c, serving(t, p))
	}
	h.writeToDisks(t, "/kept", "1")
	h.cutPower(0, 1)
	h.procs[2].logged(t, "lost quorum: writes fail")
	assert.Equal(t, hasWeb, askDNS(t, addr))
	h.start(0)
	h.start(1)
	poll.UntilNil(t, "another cluster serves", func() error {
		assert.Equal(t, hasWeb, askDNS(t, addr))
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		now, _, err := h.c.Get(ctx, "/ctl/id")
		if err == nil && string(now) == id {
			err = fmt.Errorf("it is still %s", id)
		}
		return err
	})
	set(t, h.c, "/services/web/a", client.Clobber, "10.0.0.2:80")
	answersOnly(t, addr, "NOERROR[10.0.0.2]", hasWeb)
}

// A node that hands over answers until its end, and with the latest changes. After a restart it
// answers when it has the tree.
func TestDNSWhileNodeLeaves(t *testing.T) {
	t.Parallel()
	addr := freeAddr(t)
	nodes := startCluster(t, 2)
	set(t, nodes[0].c, "/ctl/cal/2", client.Missing, "")
	args := []string{"-a", nodes[0].addr, "-dns", addr, "-drain", "120"}
	last := startNode(t, "C", args...)
	joined(t, nodes[0].c, last)
	set(t, nodes[0].c, "/services/web/a", client.Missing, "10.0.0.1:80")
	answersOnly(t, addr, hasWeb, "NXDOMAIN[]")

	nodes[1].Kill()
	last.Signal(syscall.SIGTERM) // it waits for a node that takes its slot
	last.logged(t, "graceful shutdown is waiting")
	set(t, nodes[0].c, "/services/web/a", client.Clobber, "10.0.0.3:80")
	answersOnly(t, addr, "NOERROR[10.0.0.3]", hasWeb)
	startNode(t, "D", "-a", nodes[0].addr)
	assert.Equal(t, 0, last.status(t, patience))
	assert.Equal(t, "no answer", askDNS(t, addr))

	startNode(t, "C again", args...)
	answersOnly(t, addr, "NOERROR[10.0.0.3]", "no answer", noTree)
}
