package client

import (
	"errors"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

const (
	drainedText = "drained: out of rotation"
	markOfA     = ctl.Drained + "/services/web/a"
)

func TestDrainedServiceIsNeverListed(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := startNode(t, steadyConfig())
		c := dialClient(t, Config{}, n.Started.Addr)
		marked, err := c.SetFor(shortContext(t), markOfA, Clobber, nil, 20*time.Second)
		assert.Equal(t, nil, err)

		s := newSwitchedCheck("it starts")
		first := registerChecked(t, c, "a", "old", s.check())
		expectFiles(t, n, "a", "", drainedText+"; it starts")
		s.result.Store("")
		expectFiles(t, n, "a", "", drainedText)

		second := registerService(t, c, "a", "old")
		<-first.Done()
		third := registerService(t, c, "a", "old")
		<-second.Done()
		assert.T(t, errors.Is(first.Err(), ErrReplaced), first.Err())
		assert.T(t, errors.Is(second.Err(), ErrReplaced), second.Err())

		const link = ctl.Links + ctl.Unhealthy + "/services/web/a"
		lost, _ := n.Store.View().Get(link)
		assert.Equal(t, nil, c.Del(shortContext(t), ctl.Sessions+"/"+string(lost), Clobber))
		poll.Until(t, "another session has the file", func() bool {
			owner, _ := n.Store.View().Get(link)
			return len(owner) > 0 && string(owner) != string(lost)
		})
		third.Update([]byte("new"))

		expiry, err := c.Wait(t.Context(), markOfA, marked+1)
		assert.Equal(t, nil, err)
		expectFiles(t, n, "a", "new", "")
		for change, err := range c.PastChanges(t.Context(), "/services/web/a", marked, expiry.Rev) {
			assert.T(t, err == nil && change.Del, change, err)
		}
	})
}

func TestRegisterWhereNoMarkCanBe(t *testing.T) {
	for _, obstacle := range []string{ctl.Drained + "/services/web", markOfA + "/below"} {
		virtual.Run(t, func(t *testing.T) {
			n := startNode(t, steadyConfig())
			c := dialClient(t, Config{}, n.Started.Addr)
			setFile(t, c, obstacle, "")
			registerService(t, c, "a", "addr")
			expectFiles(t, n, "a", "addr", "")
			assert.Equal(t, nil, c.Del(shortContext(t), "/services/web/a", Clobber))
			expectFiles(t, n, "a", "addr", "")
		})
	}
}

// A rule keeps a server from moving its file after a plain write of a drain mark. It must not stay listed.
func TestRefusedRegistrationUnlistsDrainedServer(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newShop(t, serviceRules)
		registerService(t, dialClient(t, s.config(), s.addr), "a", "10.0.0.1")
		s.setRules("read /services/**")
		drain := new(Txn).Set(markOfA, Clobber, nil).Set("/services/web/a", Clobber, []byte("10.0.0.1"))
		_, err := s.admin.Commit(t.Context(), drain)
		assert.Equal(t, nil, err)
		expectServices(t, s.admin, "/services/web")

		assert.Equal(t, nil, s.admin.Del(t.Context(), markOfA, Clobber))
		s.setRules(serviceRules)
		expectServices(t, s.admin, "/services/web", "a 10.0.0.1")
	})
}
