package e2e

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// maxAnswer limits the wait for "read only" and "no quorum". Nodes answer after 4.5 s, and a
// busy machine needs longer.
const maxAnswer = 30 * time.Second

// A surviving member without a majority does not hang. It reports soon that it has no quorum,
// and answers local reads at once. No member is removed for its silence then.
//
// Promise: local-reads
//
// Promise: local-reads-without-quorum
func TestSurvivorWithoutMajorityAnswers(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, "-timeout", shortTimeout)
	follower := startNode(t, "F", "-timeout", shortTimeout, "-a", nodes[0].addr)
	set(t, nodes[0].c, "/message", client.Missing, "hello")
	expect(t, follower.c, "/message", "hello")
	nodes[0].Kill()
	nodes[1].Kill()
	unleased(t, nodes[2])
	c := nodes[2].c
	began := time.Now()
	var wg sync.WaitGroup

	for i := range 3 {
		wg.Go(func() {
			_, err := c.Set(timed(t), fmt.Sprint("/new/", i), client.Missing, nil)
			assert.T(t, errors.Is(err, client.ErrReadonly), err)
			assert.T(t, strings.HasSuffix(err.Error(), "no quorum in time, so nothing was written"), err)
		})
		wg.Go(func() {
			_, _, err := c.Get(timed(t), "/message")
			assert.Equal(t, client.ErrNoQuorum.Error(), cause(err))
		})
		wg.Go(func() {
			_, _, err := follower.c.Get(timed(t), "/message")
			assert.Equal(t, client.ErrNoQuorum.Error(), cause(err))
		})
	}

	wg.Go(func() { assert.NotEqual(t, nil, follower.c.Nop(timed(t))) })
	answered := make(chan struct{})
	go func() {
		wg.Wait()
		close(answered)
	}()

	for _, n := range []*node{nodes[2], follower} {
		got, _ := get(t, n.c, "/message", client.Local())
		assert.Equal(t, "hello", got)
	}

	select {
	case <-answered:
		if !excuses.stalls.StalledSince(began) {
			t.Error("local reads took as long as requests that need a majority:", time.Since(began))
		}
	default:
	}

	<-answered
	took := time.Since(began)
	t.Logf("all was answered within %v", ms(took))
	assert.T(t, took < maxAnswer, took)
	for _, n := range []*node{nodes[2], follower} {
		readsLocally(t, n)
	}

	for i, n := range nodes { // the timeout has long passed
		got, _ := get(t, c, fmt.Sprint("/ctl/cal/", i), client.Local())
		assert.Equal(t, n.id, got)
	}
}

// unleased waits until a node can no longer read without asking the others. It has not heard from
// them for much longer than a lease.
func unleased(t *testing.T, n *node) {
	t.Helper()
	poll.UntilNil(t, n.Name+" has no lease", func() error {
		s, err := n.c.Status(timed(t))
		if err != nil {
			return err
		}
		for _, m := range s.Members {
			if m.ID != n.id && m.HeardMS < 500 {
				return fmt.Errorf("it heard %s %d ms ago", m.ID, m.HeardMS)
			}
		}
		if s.LeaseMS != 0 {
			return fmt.Errorf("it has one for %d ms", s.LeaseMS)
		}
		return nil
	})
}

// The command doozer does not hang either when the other nodes are stopped but accept connections.
// It looks among them for a better node, but only for a short time.
func TestReadAmongStoppedNodes(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	set(t, nodes[2].c, "/message", client.Missing, "hello")
	for _, n := range nodes[:2] {
		n.Signal(syscall.SIGSTOP)
	}
	unleased(t, nodes[2])
	began := time.Now()
	_, _, status := shell(t, nodes[2].addr, "doozer get /message")
	took := time.Since(began)
	t.Logf("answered within %v", ms(took))
	assert.Equal(t, 127, status)
	assert.T(t, took < maxAnswer+2*time.Second, took) // the client may look for a majority elsewhere for that long
}

// readsLocally checks that each verb that reads returns local data, and that the command does so
// only when it is asked to.
func readsLocally(t *testing.T, n *node) {
	t.Helper()
	got, rev := get(t, n.c, "/message", client.Local())
	assert.Equal(t, "hello", got)
	got, _ = get(t, n.c, "/message", client.At(rev))
	assert.Equal(t, "hello", got)
	length, at, err := n.c.Stat(timed(t), "/message", client.Local())
	assert.Equal(t, nil, err)
	assert.Equal(t, rev, at)
	assert.Equal(t, 5, int(length))
	newest, err := n.c.Rev(timed(t), client.Local())
	assert.Equal(t, nil, err)
	assert.T(t, newest >= rev, newest)
	var names []string

	for name, err := range n.c.Getdir(timed(t), "/", client.Local()) {
		assert.Equal(t, nil, err)
		names = append(names, name)
	}

	assert.Equal(t, []string{"ctl", "message"}, names)
	for f, err := range n.c.Walk(timed(t), "/mess*", client.Local()) {
		assert.Equal(t, nil, err)
		assert.Equal(t, "/message hello", f.Path+" "+string(f.Value))
	}

	assert.Equal(t, fmt.Sprintf("%d 5\nhello\n", rev), prints(t, n.addr, "doozer -local get /message"))
	assert.Equal(t, fmt.Sprintf("%d 5\n", rev), prints(t, n.addr, "doozer -local stat /message"))
	assert.Equal(t, "/message\n", prints(t, n.addr, "doozer -local find '/mess*'"))
	assert.Equal(t, fmt.Sprintf("/message %d 5\nhello\n", rev), prints(t, n.addr, "doozer -local walk '/mess*'"))
	_, _, status := shell(t, n.addr, "doozer -t 0.3 get /message")
	assert.Equal(t, 124, status)
}

// cause returns the node's error, without the client's description of the request.
func cause(err error) string {
	var e *client.Error
	if errors.As(err, &e) {
		return e.Error()
	}
	return fmt.Sprint(err)
}

// An empty slot that no spare takes does not affect writers.
func TestEmptySlotWithoutSpareChangesNothing(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	nodes := startCluster(t, 3, "-timeout", shortTimeout)
	from := set(t, nodes[0].c, "/begin", client.Missing, "")
	r := record(t, from+1, addrs(nodes)...)
	l := newLoad(t, 2*time.Millisecond)
	for _, n := range nodes {
		l.through(n.addr, 4)
		l.readThrough(n.addr)
	}

	before, _ := l.measure(time.Second)
	began := time.Now()
	set(t, nodes[0].c, "/ctl/cal/4", client.Missing, "")
	set(t, nodes[0].c, "/ctl/cal/5", client.Missing, "NOSUCHNODENOSUCH")
	after, _ := l.measure(time.Second) // a membership change takes effect alpha sequence numbers later
	again := l.awaitWrites()
	_, longest := l.rate(began, time.Now())
	t.Logf("longest pause of writes after a slot was set: %v; %d writes a second before, %d in the second that follows, then %d",
		ms(longest), before, after, again)
	require.Less(t, longest, maxPause)
	got, _ := get(t, nodes[1].c, "/ctl/cal/4")
	assert.Equal(t, "", got)
	survivorsKnow(t, l, nodes)
	verify(t, l, r, nodes...)
}
