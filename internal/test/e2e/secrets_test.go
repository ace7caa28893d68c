package e2e

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// secretSettings returns the settings that a reader of the manual gives to all nodes in each step,
// to replace the secret "old" by "new".
func secretSettings(t *testing.T) (steps [][]string) {
	t.Helper()
	_, text, found := strings.Cut(readPage(t, "by-hand.md").text, "\n### Rotate a secret by hand\n")
	assert.T(t, found)
	text, _, _ = strings.Cut(text, "\n## ")
	for _, block := range regexp.MustCompile(`(?:\n {8}DOOZER_.*)+`).FindAllString(text, -1) {
		steps = append(steps, strings.Fields(strings.NewReplacer("<new secret>", "new", "<old secret>",
			"old").Replace(block)))
	}
	assert.Equal(t, 2, len(steps))
	return steps
}

// restart ends the node and the journal of a host in good order, and starts them with other
// settings.
func (h *hosts) restart(i int, env []string, args ...string) {
	h.t.Helper()
	h.procs[i].Signal(syscall.SIGTERM)
	assert.Equal(h.t, 0, h.procs[i].status(h.t, patience))
	h.env = env
	h.start(i, args...)
}

// awaitMember waits until the node of a host is a member, as "systemctl restart" does.
func (h *hosts) awaitMember(i int) {
	h.t.Helper()
	n := serving(h.t, h.procs[i]).dialed(h.t)
	joined(h.t, n.c, n)
}

// steadyWriter writes again and again. It notes the longest time of a write, and each error that no
// stall of the machine explains.
type steadyWriter struct {
	writes  int
	slowest time.Duration
	errs    []error
	running sync.WaitGroup
}

func startWriter(ctx context.Context, c *client.Client) *steadyWriter {
	w := new(steadyWriter)
	w.running.Go(func() {
		for ctx.Err() == nil {
			began := time.Now()
			_, err := c.Set(context.WithoutCancel(ctx), "/steady", client.Clobber, []byte(fmt.Sprint(w.writes)))
			if err != nil && !expiredInStall(began, err, nil) {
				w.errs = append(w.errs, err)
			}
			w.writes++
			w.slowest = max(w.slowest, time.Since(began))
			pause(time.Millisecond)
		}
	})
	return w
}

// The secret for writes is replaced while the cluster runs, with the steps of the manual. No write
// fails, a session and its lock survive, and the journals continue.
func TestChangeSecret(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	steps := secretSettings(t)
	h := startHostsWithSecret(t, 3, "old")
	id := h.clusterID(t)
	dialAll := func(secret string) (*client.Client, error) {
		cfg := client.Config{Secret: secret, Keepalive: -1} // a node on a busy machine is silent for seconds
		c, err := cfg.Dial(timed(t), "doozer:?ca="+strings.Join(h.addrs, "&ca="))
		if err == nil {
			t.Cleanup(func() { c.Close() })
		}
		return c, err
	}
	forgotten, err := dialAll("old")
	assert.Equal(t, nil, err)
	h.c.Close()
	h.c, err = dialAll("old")
	assert.Equal(t, nil, err)
	extendLeases(t, h.c)
	session, err := h.c.NewSession(timed(t))
	assert.Equal(t, nil, err)
	lock, err := session.Lock(timed(t), "/lock")
	assert.Equal(t, nil, err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	w := startWriter(ctx, h.c)
	for i := range h.procs {
		h.restart(i, steps[0])
		h.awaitMember(i)
	}
	fresh, err := dialAll("new")
	assert.Equal(t, nil, err)
	set(t, fresh, "/by/new", client.Missing, "")
	set(t, forgotten, "/by/old", client.Missing, "")
	assert.Equal(t, nil, h.c.Access(timed(t), "new"))
	for i := range h.procs {
		h.restart(i, steps[1])
		h.awaitMember(i)
	}
	stop()
	w.running.Wait()
	assert.Equal(t, 0, len(w.errs), w.errs)
	assert.Equal(t, nil, lock.Err())
	assert.Equal(t, nil, session.Err())
	assert.Equal(t, id, h.clusterID(t))
	h.writeToDisks(t, "/kept", "2")
	t.Logf("%d writes, the slowest took %v", w.writes, ms(w.slowest))

	_, err = forgotten.Set(timed(t), "/by/old", client.Clobber, nil)
	require.ErrorIs(t, err, client.ErrPermission)
	_, err = dialAll("old")
	require.ErrorIs(t, err, client.ErrPermission)
}

// A node that was forgotten in the first step keeps others from joining without it. Both logs say
// why, and nothing is lost: the steps can be continued.
func TestChangeSecretForgetsNode(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	steps := secretSettings(t)
	h := startHostsWithSecret(t, 3, "old")
	id := h.clusterID(t)
	for i := range 2 {
		h.restart(i, steps[0])
		h.awaitMember(i)
	}

	h.restart(0, steps[1])
	h.procs[0].logged(t, "the secrets differ (DOOZER_RWSECRET)")
	h.procs[0].logged(t, "until the node at "+h.addrs[2]+" has the new secret")
	h.procs[2].logged(t, "does not know the secret of")
	set(t, h.c, "/meanwhile", client.Missing, "")
	for _, i := range []int{0, 2} {
		h.restart(i, steps[0])
		h.awaitMember(i)
	}

	assert.Equal(t, nil, h.c.Access(timed(t), "new"))
	for i := range h.procs {
		h.restart(i, steps[1])
		h.awaitMember(i)
	}
	assert.Equal(t, id, h.clusterID(t))
	get(t, h.c, "/meanwhile")
}

// A cluster without secrets gets its first one while it runs.
func TestFirstSecret(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	h := startHosts(t, 3)
	extendLeases(t, h.c)
	session, err := h.c.NewSession(timed(t))
	assert.Equal(t, nil, err)
	env := []string{"DOOZER_RWSECRET=new"}

	for i := range h.procs {
		h.restart(i, env, "-open-writes")
		h.awaitMember(i)
		set(t, h.c, "/open", client.Clobber, "") // without a secret
	}

	assert.Equal(t, nil, h.c.Access(timed(t), "new"))
	for i := range h.procs {
		h.restart(i, env)
		h.awaitMember(i)
	}

	assert.Equal(t, nil, session.Err())
	set(t, h.c, "/open", client.Clobber, "")
	if _, err := dial(t, h.addrs[0]).Set(timed(t), "/open", client.Clobber,
		nil); !errors.Is(err, client.ErrPermission) {
		t.Fatal(err)
	}
}

// restartAll restarts all hosts, one after the other, with other settings.
func (h *hosts) restartAll(env []string, args ...string) {
	h.t.Helper()
	for i := range h.procs {
		h.restart(i, env, args...)
		h.awaitMember(i)
	}
}

// The last secret is removed while the cluster runs: with the steps for the first one, in the
// opposite order.
func TestRemoveLastSecret(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	h := startHostsWithSecret(t, 3, "old")
	id := h.clusterID(t)
	h.restartAll([]string{"DOOZER_RWSECRET=old"}, "-open-writes")
	set(t, h.c, "/old", client.Missing, "")
	open, err := client.Config{Patient: true}.Dial(timed(t), "doozer:?ca="+strings.Join(h.addrs, "&ca="))
	assert.Equal(t, nil, err)
	defer open.Close()

	extendLeases(t, h.c)
	session, err := open.NewSession(timed(t))
	assert.Equal(t, nil, err)
	h.restartAll(nil)
	assert.Equal(t, nil, session.Err())
	set(t, open, "/open", client.Missing, "")
	_, rev := get(t, open, "/ctl/sess/"+session.Name())
	assert.Tf(t, rev != client.Missing, "the cluster has ended the session, want it to continue")
	got, _ := get(t, open, "/ctl/id")
	assert.Equal(t, id, got)
}

// The secret for reads is set and then replaced while the cluster runs, with the steps of the
// manual. A reader with the old one continues until the last step.
func TestChangeReadSecret(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	h := startHostsWithSecret(t, 3, "write")
	id := h.clusterID(t)
	h.restartAll([]string{"DOOZER_RWSECRET=write", "DOOZER_ROSECRET=old"})
	read := func(secret string) error {
		c, err := client.Config{Secret: secret}.Dial(timed(t), "doozer:?ca="+strings.Join(h.addrs, "&ca="))
		if err != nil {
			return err
		}
		defer c.Close()
		_, _, err = c.Get(timed(t), "/kept")
		return err
	}

	assert.Equal(t, nil, read("old"))
	require.ErrorIs(t, read("new"), client.ErrPermission)
	for i, settings := range secretSettings(t) {
		env := []string{"DOOZER_RWSECRET=write"}
		for _, line := range settings {
			env = append(env, strings.Replace(line, "RW", "RO", 1))
		}
		h.restartAll(env)
		assert.Equal(t, nil, read("new"))
		if i == 0 {
			assert.Equal(t, nil, read("old"))
		}
	}

	require.ErrorIs(t, read("old"), client.ErrPermission)
	require.ErrorIs(t, read(""), client.ErrPermission)
	assert.Equal(t, id, h.clusterID(t))
	get(t, h.c, "/kept")
}
