package peer

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/store"
)

// stoppedAddr is the address of the node that holdFormat registers.
const stoppedAddr = "127.0.0.1:9"

// holdFormat gives the cluster of r an old format, and registers a stopped node that knows the format
// knows. The members cannot raise the format before the test calls forget.
func (r *running) holdFormat(t *testing.T, admin *client.Client, format, knows string) (forget func()) {
	t.Helper()
	id, register, unregister := handshake.NewID(), new(client.Txn), new(client.Txn)
	for entry, value := range map[string]string{ctl.Addr: stoppedAddr, ctl.Version: "1", ctl.Knows: knows} {
		register.Set(ctl.NodeFile(id, entry), client.Missing, []byte(value))
		unregister.Del(ctl.NodeFile(id, entry), client.Clobber)
	}
	_, err := admin.Commit(t.Context(), register)
	assert.Equal(t, nil, err)
	r.writeUnchecked(t, ctl.Format, format)
	return func() {
		t.Helper()
		_, err := admin.Commit(t.Context(), unregister)
		assert.Equal(t, nil, err)
	}
}

// awaitNewestFormat waits until some nodes have the highest format.
func awaitNewestFormat(t *testing.T, nodes ...*running) {
	t.Helper()
	for _, r := range nodes {
		poll.Until(t, "the members raise the format", func() bool { return r.file(ctl.Format) == "4" })
	}
}

// A restore keeps the format of its files, and the member raises it without a client.
func TestRestoredFormatIsRaised(t *testing.T) {
	for _, format := range []string{"", "0 next 1", "1", "2 next 4", "3", "no number"} {
		virtual.Run(t, func(t *testing.T) {
			cfg := testConfig()
			cfg.Restore = &Restore{Rev: 1, Files: func(yield func(store.File, error) bool) {
				if format != "" {
					yield(store.File{Path: ctl.Format, Value: []byte(format)}, nil)
				}
			}}
			awaitNewestFormat(t, start(t, cfg))
		})
	}
}

// A lock-delay needs format 1. While a stopped node holds the raise up, the session keeps its lock.
func TestLockOutlastsWaitForFormat(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := cluster(t, 1, testConfig)[0]
		c := n.dial(t)
		forget := n.holdFormat(t, c, "0", "4")
		s, err := c.NewSession(t.Context())
		assert.Equal(t, nil, err)
		defer s.Close(t.Context())
		_, err = s.Lock(t.Context(), "/job")
		assert.Equal(t, nil, err)

		delayed := make(chan error, 1)
		go func() { delayed <- s.DelayExpiry(t.Context(), time.Minute) }()
		time.Sleep(30 * time.Second)
		assert.Equal(t, []any{0, nil}, []any{len(delayed), s.Err()})
		forget()
		assert.Equal(t, []any{nil, nil}, []any{<-delayed, s.Err()})
		assert.NotEqual(t, "", n.file(ctl.SessionLease(s.Name())))
	})
}

// One member takes each step, so no write fails. While a node is stopped, the members write nothing more.
func TestFormatIsRaisedOnce(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, testConfig)
		first := nodes[0]
		forget := first.holdFormat(t, first.dial(t), "2", "4")
		_, lowered := first.Store.View().Get(ctl.Format)
		time.Sleep(30 * time.Second)
		assert.Equal(t, "2 next 4", first.file(ctl.Format))
		forget()
		awaitNewestFormat(t, nodes...)
		time.Sleep(30 * time.Second)

		writes := make(map[string]int)
		changes, _ := first.Store.View().ChangedPaths()
		for rev, path := range changes {
			if rev > lowered {
				writes[path]++
			}
		}
		assert.Equal(t, []int{2, 0}, []int{writes[ctl.Format], writes[ctl.Err]})
	})
}

// Writes that need a higher format wait until the cluster uses it.
func TestFirstNewNames(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, testConfig)
		forget := nodes[0].holdFormat(t, nodes[0].dial(t), "0", "4")
		_, err := nodes[0].dial(t).Set(t.Context(), "/plain", client.Clobber, nil)
		assert.Equal(t, nil, err)
		var writers sync.WaitGroup
		for _, r := range nodes {
			c := r.dial(t)
			writers.Go(func() {
				for _, path := range []string{"/host/10.0.0.1:80", "/größe", "/a@b%c+d,e"} {
					if _, err := c.Set(t.Context(), path, client.Clobber, []byte(path)); err != nil {
						t.Errorf("%s: %v", path, err)
					}
				}
			})
		}

		time.Sleep(time.Second)
		assert.Equal(t, "", nodes[0].file("/host/10.0.0.1:80"))
		forget()
		writers.Wait()
		for _, r := range nodes {
			poll.Until(t, "all nodes have the files", func() bool {
				return r.file("/größe") == "/größe" && r.file("/host/10.0.0.1:80") != "" && r.file(ctl.Format) == "4"
			})
		}
		late := start(t, testConfig(nodes[0].Started.Addr))
		assert.Equal(t, "/größe", late.file("/größe"))
	})
}

// While a node does not know a new format, the error names it. Clients cannot write the format
// themselves.
func TestOldNodesAreNamed(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 2, testConfig)
		c := nodes[0].dial(t)
		forget := nodes[0].holdFormat(t, c, "0", "0")
		many := new(client.Txn)

		for i := range store.MaxStepsOfFormat0 + 1 {
			many.Set(fmt.Sprint("/many/", i), client.Clobber, nil)
		}
		_, name := c.Set(t.Context(), "/a:b", client.Clobber, nil)
		_, large := c.Set(t.Context(), "/large", client.Clobber, make([]byte, store.MaxValueOfFormat0+1))
		_, long := c.Commit(t.Context(), many)
		for _, err := range []error{name, large, long} {
			assert.T(t, err != nil && strings.Contains(err.Error(), "too old") &&
				strings.Contains(err.Error(), stoppedAddr), err)
		}

		for text, why := range map[string]string{
			"1":        "too old",
			"2":        "too old",
			"3":        "too old",
			"4":        "too old",
			"5":        "the members write",
			"0 next 1": "the members write",
			"":         "the members write",
		} {
			_, err := c.Set(t.Context(), ctl.Format, client.Clobber, []byte(text))
			assert.T(t, err != nil && strings.Contains(err.Error(), why), text, err)
		}

		assert.Equal(t, "0", nodes[0].file(ctl.Format))
		forget()
		for _, text := range []string{"4", "1"} { // as scripts do, at the same time as the members
			_, err := c.Set(t.Context(), ctl.Format, client.Clobber, []byte(text))
			assert.Equal(t, nil, err)
			assert.Equal(t, "4", nodes[0].file(ctl.Format))
		}
		_, err := c.Set(t.Context(), "/a:b", client.Missing, nil)
		assert.Equal(t, nil, err)
		_, err = c.Set(t.Context(), "/large", client.Clobber, make([]byte, store.MaxValue))
		assert.Equal(t, nil, err)
		_, err = c.Commit(t.Context(), many)
		assert.Equal(t, nil, err)
		err = c.Del(t.Context(), ctl.Format, client.Clobber)
		assert.T(t, err != nil && !errors.Is(err, client.ErrReadonly), err)
	})
}
