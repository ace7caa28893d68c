package client

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// instanceCases is the table that the libraries of all languages share.
type instanceCases struct {
	Values []struct {
		Value, Hex, Error, Address, Host string
		Port, Priority, Weight           int
		Tags                             []string
		Meta                             map[string]string
	}
	Services []struct {
		Case             string
		Files            map[string]string
		Active, Standbys []string
	}
	Picks []struct {
		Case    string
		Files   map[string]string
		Except  []string
		Tickets []string // the instance that each possible draw gives
	}
}

func readInstanceCases(t *testing.T) (cases instanceCases) {
	assert.Equal(t, nil, json.Unmarshal(require.Value(os.ReadFile("testdata/instances.json"))(t), &cases))
	assert.T(t, len(cases.Values) > 0 && len(cases.Services) > 0 && len(cases.Picks) > 0)
	return cases
}

// A discovery has the same instances from a node's listing, from its changes, and from a saved copy.
func TestInstanceValues(t *testing.T) {
	takeLog := captureDefaultLog(t)
	virtual.Run(t, func(t *testing.T) {
		n := startNode(t, steadyConfig())
		cfg, saved := Config{DialContext: virtual.Dialer(t)}, SavedCopy{File: filepath.Join(t.TempDir(), "copy")}
		var want []Instance
		var leftOut []string
		discover := func() *Discovery {
			return require.Value(cfg.SavedDiscovery(t.Context(), n.Started.Addr, "web", saved))(t)
		}
		expectInstances := func(d *Discovery, source string) {
			t.Helper()
			defer d.Close()
			assert.Equal(t, len(want), len(d.Instances()), source)
			for i, got := range d.Instances() {
				got.Tags, got.Standby = append([]string{}, got.Tags...), false
				assert.Equal(t, want[i], got, source)
			}
			log := takeLog()
			assert.Equal(t, len(leftOut), strings.Count(log, "is left out"), source, log)
			for _, why := range leftOut {
				require.Contains(t, strings.ReplaceAll(log, `\"`, `"`), why)
			}
		}

		following, c := discover(), n.pinnedClient(t)
		var rev int64
		for i, in := range readInstanceCases(t).Values {
			name, value := fmt.Sprintf("%03d", i), append(require.Value(hex.DecodeString(in.Hex))(t), in.Value...)
			rev = require.Value(c.Set(t.Context(), "/services/web/"+name, Missing, value))(t)
			if in.Error != "" {
				leftOut = append(leftOut, in.Error)
				continue
			}
			want = append(want, Instance{
				Name: name, Address: in.Address, Host: in.Host, Port: in.Port,
				Priority: in.Priority, Weight: in.Weight, Tags: in.Tags, Meta: in.Meta, Value: value, Rev: rev,
			})
		}
		require.Value(following.mirror.Await(t.Context(), rev))(t)
		expectInstances(following, "the changes")
		expectInstances(discover(), "the listing")
		n.Kill(t)
		expectInstances(discover(), "the copy")
	})
}

// A discovery shows when a check begins and ceases to warn, and the instance stays active.
func TestDiscoveryShowsWarnings(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := startNode(t, steadyConfig()).pinnedClient(t)
		var warns atomic.Bool
		check := HealthCheck{Passed: true, Run: func(context.Context) error {
			if warns.Load() {
				return Warn(errors.New("disk"))
			}
			return nil
		}}
		r := require.Value(c.RegisterChecked(t.Context(), "web", "a", []byte("h:1"), check))(t)
		defer r.Close(t.Context())
		d := require.Value(c.Discover(t.Context(), "web"))(t)
		defer d.Close()

		var seen []bool
		for list, err := range d.Updates(t.Context()) {
			assert.T(t, err == nil && len(list) == 1 && !list[0].Standby, err, list)
			if seen = append(seen, list[0].Warning); len(seen) == 3 {
				break
			}
			warns.Store(!list[0].Warning)
		}
		assert.Equal(t, []bool{false, true, false}, seen)
	})
}

// namesOf returns the names of the standbys, or those of the other instances.
func namesOf(list []Instance, standby bool) []string {
	names := []string{}
	for _, in := range list {
		if in.Standby == standby {
			names = append(names, in.Name)
		}
	}
	return names
}

func TestDiscoveryFollowsStandbys(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := Config{Log: slog.New(slog.DiscardHandler)}
		c := dialClient(t, cfg, startNode(t, steadyConfig()).Started.Addr)
		setFile(t, c, "/services/web/first", "h:1")
		d := require.Value(c.Discover(t.Context(), "/services/web/"))(t)
		defer d.Close()
		next, stop := iter.Pull2(d.Updates(t.Context()))
		defer stop()
		old, _, _ := next()
		assert.Equal(t, []string{"first"}, namesOf(old, false))

		files := map[string]string{"first": ""}
		for _, want := range readInstanceCases(t).Services {
			txn := new(Txn)
			for name := range files {
				if _, stays := want.Files[name]; !stays {
					txn.Del("/services/web/"+name, Clobber)
				}
			}
			for name, value := range want.Files {
				txn.Set("/services/web/"+name, Clobber, []byte(value))
			}
			rev := require.Value(c.Commit(t.Context(), txn))(t)
			files = want.Files

			all, err, _ := next()
			assert.Equal(t, nil, err)
			assert.Equal(t, want.Active, namesOf(all, false), want.Case)
			assert.Equal(t, want.Standbys, namesOf(all, true), want.Case)
			assert.Equal(t, all, d.Instances(), want.Case)
			assert.Equal(t, len(want.Active), len(d.Active()), want.Case)
			assert.Equal(t, want.Active, namesOf(d.Active(), false), want.Case)
			for _, in := range all {
				assert.Equal(t, rev, in.Rev, want.Case)
			}
		}
	})
}

func TestDiscoveryStartsFromSavedCopy(t *testing.T) {
	takeLog := captureDefaultLog(t)
	virtual.Run(t, func(t *testing.T) {
		n := startNode(t, steadyConfig())
		setFile(t, n.pinnedClient(t), "/services/web/a", `{"host":"10.0.0.1","port":80}`)
		cfg, saved := Config{DialContext: virtual.Dialer(t)}, SavedCopy{File: filepath.Join(t.TempDir(), "copy")}
		require.Value(cfg.SavedDiscovery(t.Context(), n.Started.Addr, "/services/web", saved))(t).Close()
		n.Kill(t)

		d := require.Value(cfg.SavedDiscovery(t.Context(), n.Started.Addr, "/services/web", saved))(t)
		defer d.Close()
		assert.Equal(t, "10.0.0.1:80", d.Active()[0].Address)
		assert.T(t, strings.Contains(d.Problem().Error(), "saved copy"), d.Problem())
		require.Contains(t, takeLog(), "a mirror starts with its saved copy")
	})
}

func TestPickFollowsWeights(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := startNode(t, steadyConfig())
		c := n.pinnedClient(t)
		for i, want := range readInstanceCases(t).Picks {
			service := fmt.Sprint("s", i)
			for name, value := range want.Files {
				r := require.Value(c.Register(t.Context(), service, name, []byte(value)))(t)
				defer r.Close(t.Context())
				assert.Equal(t, value, fileValue(n, "/services/"+service+"/"+name))
			}
			d := require.Value(c.Discover(t.Context(), service))(t)
			defer d.Close()
			var except []Instance
			for _, name := range want.Except {
				except = append(except, Instance{Name: name})
			}

			for ticket, name := range want.Tickets {
				in, _ := d.mirror.Value().pick(func(n int64) int64 {
					assert.Equal(t, len(want.Tickets), int(n), want.Case)
					return int64(ticket)
				}, except)
				assert.Equal(t, name, in.Name, want.Case)
			}
			if in, err := d.Pick(except...); len(want.Tickets) > 0 {
				assert.T(t, err == nil && slices.Contains(want.Tickets, in.Name), want.Case, in, err)
			} else {
				assert.T(t, errors.Is(err, ErrNoInstance), want.Case, err)
				require.Contains(t, err.Error(), "/services/"+service)
			}
		}
	})
}
