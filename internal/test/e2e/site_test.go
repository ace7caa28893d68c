package e2e

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

var faultTime = flag.Duration("faulttime", 0, "how long each fault of TestSiteSurvivesOutage lasts")

// site is a secure cluster with the service web, and other programs that use it with the settings
// of the manual.
type site struct {
	*testcluster.Cluster
	admin   *client.Client
	secret  string   // of the user discovery
	servers []string // the addresses of three web servers with one port, listed or not
	callers []caller
}

// caller is a program that uses the service. reached returns the servers that it has used just now.
type caller struct {
	name    string
	reached func() ([]string, error)
}

func startSite(t *testing.T) *site {
	t.Helper()
	testenv.NeedsTool(t, "haproxy", "nginx", "unbound", "dnsmasq", "prometheus")
	testenv.NeedsLoopbackRange(t)
	s := &site{Cluster: testcluster.ForTest(t, testcluster.Config{
		Ports:    []string{"-dns"},
		Settings: []string{printed.Block(t, "dns.md", "dns-user =")},
		Rights:   []string{"read /services/web/**", "write /app/**"},
	})}
	login, errs, _ := runs(t, s.Admin.Env(), "", "sh", "-c",
		printed.Block(t, "dns.md", "user add", " -save discovery.client", ""))
	_, err := fmt.Sscanf(login, "discovery:%s", &s.secret)
	assert.Equal(t, nil, err, errs)
	s.admin, err = s.Admin.Dial(timed(t))
	assert.Equal(t, nil, err)
	t.Cleanup(func() { s.admin.Close() })
	extendLeases(t, s.admin)

	s.servers, err = testcluster.FreeAddrs("127.0.0.1", "127.0.0.2", "127.0.0.3")
	assert.Equal(t, nil, err)
	for _, addr := range s.servers {
		l, err := net.Listen("tcp", addr)
		assert.Equal(t, nil, err)
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, addr) })}
		go func() { _ = server.Serve(l) }()
		t.Cleanup(func() { server.Close() })
	}
	return s
}

// list registers a server.
func (s *site) list(t *testing.T, server int) *client.Registration {
	t.Helper()
	entry, err := s.admin.Register(timed(t), "/services/web", fmt.Sprint(server), []byte(s.servers[server]))
	assert.Equal(t, nil, err)
	return entry
}

// awaitServers waits until each caller uses exactly these servers.
func (s *site) awaitServers(t *testing.T, want []string) {
	t.Helper()
	began := time.Now()
	for _, c := range s.callers {
		poll.UntilNil(t, fmt.Sprintf("%s uses %v", c.name, want), func() error {
			seen := make(map[string]bool)
			for range 12 {
				servers, err := c.reached()
				if err != nil {
					return err
				}
				for _, addr := range servers {
					seen[addr] = true
				}
			}
			if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(want, got) {
				return fmt.Errorf("it uses %v", got)
			}
			return nil
		})
		t.Logf("%s uses %v after %v", c.name, want, ms(time.Since(began)))
	}
}

// keepCalling checks that each request of the callers reaches a server, for the time of a fault.
func keepCalling(t *testing.T, fault string, callers []caller) {
	ctx, cancel := context.WithTimeout(t.Context(), *faultTime)
	defer cancel()
	var calling sync.WaitGroup
	for _, c := range callers {
		calling.Go(func() {
			count, slowest := 0, time.Duration(0)
			for ; ctx.Err() == nil; pause(200 * time.Millisecond) {
				began := time.Now()
				servers, err := c.reached()
				if err != nil || len(servers) == 0 {
					t.Errorf("%s: %s reaches no server after %d requests: %v", fault, c.name, count, err)
					return
				}
				count, slowest = count+1, max(slowest, time.Since(began))
			}
			t.Logf("%s: %s has served %d requests, the slowest in %v", fault, c.name, count, ms(slowest))
		})
	}
	calling.Wait()
}

func TestSiteFollowsServices(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	s := startSite(t)
	first := s.list(t, 0)
	s.list(t, 1)
	s.startCallers(t)
	s.awaitServers(t, s.servers[:2])
	s.list(t, 2)
	assert.Equal(t, nil, first.Close(timed(t)))
	s.awaitServers(t, s.servers[1:])
}

// The manual's settings serve as many instances as they have slots, here with long names.
func TestHAProxyGetsAllInstances(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	const instances = 200
	s := startSite(t)
	l, err := net.Listen("tcp", "127.0.0.1:0") // reserves a port, at which the other addresses refuse the checks
	assert.Equal(t, nil, err)
	defer l.Close()
	txn := new(client.Txn)
	for i := range instances {
		addr := fmt.Sprintf("127.0.1.%d:%s", i+1, portOfAddr(l.Addr().String()))
		txn.Set(fmt.Sprint("/services/web/web-deployment-5d8f7c9b6d-", i), client.Clobber, []byte(addr))
	}
	_, err = s.admin.Commit(timed(t), txn)
	assert.Equal(t, nil, err)

	front := s.startHAProxy(t)
	poll.UntilNil(t, "HAProxy knows all instances", func() error {
		stats, err := fetch("http://" + front + "/stats;csv")
		if slots, empty := strings.Count(stats, "\nweb,web"), strings.Count(stats, ",MAINT"); slots-empty != instances {
			return fmt.Errorf("%d of its %d slots are empty: %v", empty, slots, err)
		}
		return nil
	})
}

// All programs share the faults, each of which outlasts their default caches. A hung node is as
// silent as a machine without power, while the machine of a killed one refuses connections.
func TestSiteSurvivesOutage(t *testing.T) {
	if *faultTime == 0 {
		t.Skip("make recipes")
	}
	s := startSite(t)
	first := s.list(t, 0)
	s.startCallers(t)
	monitor, proxy := s.startMonitor(t), startNodeProxy(t, s.Cluster)
	withProxy := append(slices.Clone(s.callers), caller{"nginx in front of the nodes", func() ([]string, error) {
		answer, err := proxy.call("PUT", "/v1/files/app/x", "1")
		return []string{answer}, err
	}})
	s.awaitServers(t, s.servers[:1])
	awaitQuery(t, monitor, `sum(up{job="doozer"}) == 3`)

	s.Pause(0)
	keepCalling(t, "a node hangs", withProxy)
	s.Kill(0)
	keepCalling(t, "a node is dead", withProxy)
	awaitQuery(t, monitor, `ALERTS{alertname="DoozerMemberSilent",alertstate="firing"}`)
	s.list(t, 1)
	s.awaitServers(t, s.servers[:2])

	s.Kill(1)
	keepCalling(t, "quorum is lost", s.callers)
	s.Pause(2)
	keepCalling(t, "the last node hangs", s.callers)
	s.Kill(2)
	keepCalling(t, "all nodes are dead", s.callers)
	awaitQuery(t, monitor, `ALERTS{alertname="DoozerDown",alertstate="firing"}`)
	assert.Equal(t, nil, s.Start(0))
	keepCalling(t, "one node waits for the others", s.callers)
	assert.Equal(t, nil, s.Start(1, 2))
	keepCalling(t, "the cluster recovers", s.callers)

	assert.Equal(t, nil, s.AwaitWell(timed(t)))
	s.list(t, 2)
	assert.Equal(t, nil, first.Close(timed(t)))
	s.awaitServers(t, s.servers[1:])
	awaitQuery(t, monitor, `sum(up{job="doozer"}) == 3`)
	_, err := proxy.call("GET", "/v1/files/app/x", "")
	assert.Equal(t, nil, err)
}
