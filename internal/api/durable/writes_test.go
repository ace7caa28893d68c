package durable

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

func TestNeedOf(t *testing.T) {
	c := newCluster(t, store.Config{})
	c.set("/plain", "")
	c.set("/lock/2011", "S1")
	for _, file := range []string{"/db", "/dir/of/session"} {
		c.set(ctl.Links+file, "S1")
		c.set(file, "")
	}

	c.set(ctl.Links+"/cache", string(ctl.FormatLifetime(ctl.MinLifetime)))
	c.set("/cache", "")
	c.set(ctl.Sessions+"/S1", "1")
	v := c.store.View()
	set := func(path, value string, rev int64) store.Step {
		return store.Step{Kind: store.Set, Path: path, Value: []byte(value), Rev: rev}
	}
	del := func(path string) store.Step { return store.Step{Kind: store.Del, Path: path, Rev: store.Clobber} }
	lifetime := string(ctl.FormatLifetime(ctl.MinLifetime))

	for need, writes := range map[Need][][]store.Step{
		AtOnce: {
			{set(ctl.Sessions+"/S1", "2", v.Rev())}, // a renewal
			{set(ctl.Saved+"/J", "9", store.Clobber)},
			{set(ctl.NodeFile("A", ctl.Applied), "9", store.Clobber)},
			{set(ctl.Durable, ctl.DurableOffNow, store.Clobber)},
		},
		ByMode: {
			{set("/plain", "1", store.Clobber)}, {set("/new", "", store.Missing)}, {del("/plain")}, {del("/cache")},
			{set(ctl.Links+"/new", lifetime, store.Missing), set("/new", "", store.Missing)},
			{set(ctl.Links+"/db", "S1", store.Clobber), set("/db", "2", store.Clobber)}, // its owner changes the value
			{set(ctl.Users+"/ann", "read /**", store.Clobber)},
			{{Kind: store.Check, Path: "/plain", Rev: 1}},
			nil,
		},
		OnDisk: {
			{set("/lock/new", "S1", store.Missing)}, {del("/lock/2011")},
			{set(ctl.Links+"/new", "S1", store.Missing), set("/new", "", store.Missing)},
			{
				set("/plain", "1", store.Clobber),
				set(ctl.Links+"/new", "S1", store.Missing),
				set("/new", "", store.Missing),
			},
			{set(ctl.Links+"/db", "S2", store.Clobber), set("/db", "", store.Clobber)}, // another session takes it
			{del("/db")}, {del(ctl.Links + "/db")},
			{set(ctl.Sessions+"/S2", "1", store.Missing)}, {del(ctl.Sessions + "/S1")},
			{set(ctl.Lease, "9s", store.Clobber)},
			{set(ctl.SlotFile("1"), "A", store.Clobber)},
			{set(ctl.Durable, ctl.DurableOff, store.Clobber)}, {set(ctl.Durable, ctl.DurableOn, store.Clobber)},
		},
	} {
		for _, steps := range writes {
			m := store.EncodeNop()
			if steps != nil {
				var err error
				m, err = store.EncodeTxn(steps)
				assert.Equal(t, nil, err)
			}
			assert.Equal(t, need, needOfMutation(v, m), fmt.Sprintf("%+v", steps))
		}
	}
}
