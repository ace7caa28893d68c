package peer

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/store"
)

// upgradedConfig is testConfig for a cluster that begins with the tree of an older release.
func upgradedConfig(attach ...string) Config {
	cfg := testConfig(attach...)
	if len(attach) == 0 {
		cfg.Restore = &Restore{Rev: 1, Files: saved("/from/before")}
	}
	return cfg
}

// The first writes that need a new format wait until the cluster uses it. A cluster that needs none
// can go back to the release before.
func TestFirstNewNames(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, upgradedConfig)
		_, err := nodes[0].dial(t).Set(t.Context(), "/plain", client.Clobber, nil)
		assert.Equal(t, nil, err)
		assert.Equal(t, "", nodes[0].file(ctl.Format))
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

		writers.Wait()
		for _, r := range nodes {
			poll.Until(t, "all nodes have the files", func() bool {
				return r.file("/größe") == "/größe" && r.file("/host/10.0.0.1:80") != "" && r.file(ctl.Format) == "1"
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
		nodes := cluster(t, 2, upgradedConfig)
		const oldAddr = "127.0.0.1:9"
		c, old := nodes[0].dial(t), handshake.NewID() // it registers as an older release does
		register := new(client.Txn).Set(ctl.NodeFile(old, ctl.Addr), client.Missing,
			[]byte(oldAddr)).Set(ctl.NodeFile(old, ctl.Version), client.Missing, []byte("1"))
		_, err := c.Commit(t.Context(), register)
		assert.Equal(t, nil, err)
		many := new(client.Txn)

		for i := range store.MaxStepsOfFormat0 + 1 {
			many.Set(fmt.Sprint("/many/", i), client.Clobber, nil)
		}
		_, name := c.Set(t.Context(), "/a:b", client.Clobber, nil)
		_, large := c.Set(t.Context(), "/large", client.Clobber, make([]byte, store.MaxValueOfFormat0+1))
		_, long := c.Commit(t.Context(), many)
		for _, err := range []error{name, large, long} {
			assert.T(t, err != nil && strings.Contains(err.Error(), "too old") &&
				strings.Contains(err.Error(), oldAddr), err)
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

		_, err = c.Commit(t.Context(), new(client.Txn).Del(ctl.NodeFile(old, ctl.Addr),
			client.Clobber).Del(ctl.NodeFile(old, ctl.Version), client.Clobber))
		assert.Equal(t, nil, err)
		_, err = c.Set(t.Context(), ctl.Format, client.Clobber, []byte("1"))
		assert.Equal(t, nil, err)
		_, err = c.Set(t.Context(), "/a:b", client.Missing, nil)
		assert.Equal(t, nil, err)
		_, err = c.Set(t.Context(), "/large", client.Clobber, make([]byte, store.MaxValue))
		assert.Equal(t, nil, err)
		_, err = c.Commit(t.Context(), many)
		assert.Equal(t, nil, err)
		err = c.Del(t.Context(), ctl.Format, client.Clobber)
		assert.T(t, err != nil && !errors.Is(err, client.ErrReadonly), err)
	})
}
