package lookup_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/fakedns"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/internal/test/kit/require"
)

func TestDial(t *testing.T) {
	const (
		a, b, refuses, silent = "10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"
		limit, slow, dead     = 2 * time.Second, 5 * time.Second, fakedns.Timeout
	)
	type ips = []string
	type dial struct {
		ips   ips           // of the name
		delay time.Duration // of its lookup
		want  string        // a part of the connection's address, or of the error
		took  time.Duration
	}
	for name, dials := range map[string][]dial{
		"slow name server": {{ips{a}, slow, a, slow}, {ips{a}, slow, a, lookup.Late}},
		"outage":           {{ips{a}, 0, a, 0}, {nil, dead, a, lookup.Late}, {nil, dead, a, lookup.Late}},
		"changed address":  {{ips{a}, 0, a, 0}, {ips{b}, 0, b, 0}, {ips{a}, slow, b, lookup.Late}, {nil, dead, a, lookup.Late}},
		"removed name":     {{ips{a}, 0, a, 0}, {nil, 0, "no such host", 0}, {nil, dead, "lookup db", limit}},
		"several":          {{ips{refuses, silent, a}, 0, a, 300 * time.Millisecond}},
		"late answer":      {{ips{silent}, 0, "i/o timeout", limit}, {ips{b}, time.Second, b, time.Second}},
		"dead node in an outage": {
			{ips{refuses}, 0, "refused", 0}, {nil, dead, "refused (dialed the last known address, because the lookup failed: lookup db", lookup.Late},
		},
		"start in an outage": {
			{nil, dead, "lookup db: i/o timeout", dead}, {ips{a}, slow, "lookup db", limit}, {ips{a}, slow, a, lookup.Late},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network, dns := new(memnet.Network), new(fakedns.Server)
				here := network.AddHost("10.0.0.9")
				network.Cut(here, network.AddHost(silent))
				for _, ip := range []string{a, b} {
					l, err := network.AddHost(ip).Start().Listen(ip + ":1")
					assert.Equal(t, nil, err)
					defer l.Close()
				}

				program := dns.Context(t, here.Start())
				for _, d := range dials {
					dns.Set("db", d.ips...)
					dns.SetDelay(d.delay)
					began := time.Now()
					ctx, cancel := wait.WithStepLimit(program, limit, context.DeadlineExceeded)
					nc, err := lookup.Dial(ctx, "tcp", "db:1")
					cancel()
					assert.Equal(t, d.took, time.Since(began), d)
					if err == nil {
						assert.Equal(t, d.want+":1", nc.RemoteAddr().String(), d)
					} else {
						assert.T(t, d.want != a && d.want != b, d, err)
						require.Contains(t, err.Error(), d.want, d)
					}
					time.Sleep(lookup.Limit)
				}
			})
		})
	}
}

func TestAddressGetsStaleInOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dns := new(fakedns.Server)
		dns.Set("db", "10.0.0.1")
		r := lookup.Of(dns.Context(t, new(memnet.Network)))
		for _, delay := range []time.Duration{0, fakedns.Timeout, 5 * time.Second} {
			dns.SetDelay(delay)
			r.Prefetch("db:1")
			time.Sleep(fakedns.Timeout + time.Second)
			assert.Equal(t, delay == fakedns.Timeout, r.IsStale("db:1"), delay)
		}
	})
}
