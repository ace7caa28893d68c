package dnsserver

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/miekg/dns"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/store"
)

// tree is a store that one test writes to.
type tree struct {
	*store.Store
	rev int64
}

func newTree(t *testing.T) *tree {
	t.Helper()
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	return &tree{Store: st}
}

func (tr *tree) apply(t *testing.T, mutation []byte, err error) {
	t.Helper()
	assert.Equal(t, nil, err)
	tr.rev++
	assert.Equal(t, []error{nil}, tr.Apply([]store.Entry{{Seqn: tr.rev, Mutation: mutation}}, tr.rev, nil))
}

func (tr *tree) set(t *testing.T, path, value string) {
	t.Helper()
	m, err := store.EncodeSet(path, []byte(value), store.Clobber)
	tr.apply(t, m, err)
}

func (tr *tree) del(t *testing.T, path string) {
	t.Helper()
	m, err := store.EncodeDel(path, store.Clobber)
	tr.apply(t, m, err)
}

// startServer returns a server that serves until the end of the test, or until stop is called.
func startServer(t *testing.T, addr string) (s *Server, stop func()) {
	t.Helper()
	return startServerFor(t, addr, "")
}

// startServerFor returns a server that shows what a user may read.
func startServerFor(t *testing.T, addr, user string) (s *Server, stop func()) {
	t.Helper()
	s, err := Listen(Config{
		Addr:  addr,
		Zones: []string{"Doozer"},
		Dir:   "/services",
		User:  user,
		Log:   slog.New(slog.DiscardHandler),
	})

	assert.Equal(t, nil, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.Serve(ctx)
	}()

	stop = func() {
		cancel()
		<-ended
	}
	t.Cleanup(stop)
	return s, stop
}

// query returns the answer of a server, or an error.
func query(addr, network, name string, qtype uint16) (*dns.Msg, error) {
	m, _, err := (&dns.Client{Net: network, Timeout: time.Minute}).Exchange(new(dns.Msg).SetQuestion(name, qtype), addr)
	return m, err
}

// awaitAddrs waits until a server has these addresses for a name.
func awaitAddrs(t *testing.T, addr, name string, want ...string) {
	t.Helper()
	var got []string
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Millisecond) {
		m, err := query(addr, "udp", name, dns.TypeA)
		assert.Equal(t, nil, err)
		got = nil
		for _, rr := range m.Answer {
			got = append(got, rr.(*dns.A).A.String())
		}
		slices.Sort(got)
		if slices.Equal(want, got) {
			return
		}
	}
	t.Fatalf("%s has %v, want %v", name, got, want)
}

// The answers follow the store: its later changes, its end, and the next store.
func TestFollow(t *testing.T) {
	s, _ := startServer(t, "127.0.0.1:0")
	m, err := query(s.Addr(), "udp", "web.doozer.", dns.TypeA)
	assert.Equal(t, nil, err)
	assert.Equal(t, dns.RcodeServerFailure, m.Rcode)

	var warned []string
	warn := func(msg string, args ...any) { warned = append(warned, fmt.Sprint(args...)) }
	follow := func(tr *tree) (end func()) {
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			s.Follow(ctx, tr.Store, nil, warn)
		}()
		return func() {
			cancel()
			<-ended
		}
	}
	one := newTree(t)
	one.set(t, "/services/web/a", "10.0.0.1:80")
	one.set(t, "/services/web/wrong", "?")
	end := follow(one)
	awaitAddrs(t, s.Addr(), "web.doozer.", "10.0.0.1")
	one.set(t, "/services/web/b", "10.0.0.2:80")
	awaitAddrs(t, s.Addr(), "web.doozer.", "10.0.0.1", "10.0.0.2")
	one.del(t, "/services/web/a")
	awaitAddrs(t, s.Addr(), "web.doozer.", "10.0.0.2")
	end()
	awaitAddrs(t, s.Addr(), "web.doozer.", "10.0.0.2") // it has no tree now, and knows the latest one

	two := newTree(t)
	two.set(t, "/services/web/c", "10.0.0.3:80")
	defer follow(two)()
	awaitAddrs(t, s.Addr(), "web.doozer.", "10.0.0.3")
	assert.Equal(t, 1, len(warned), warned) // although there were several zones
	assert.T(t, strings.Contains(warned[0], "/services/web/wrong"), warned)
}

// A watch that falls behind the history is replaced by another one.
func TestFollowBeyondHistory(t *testing.T) {
	st, err := store.New(store.Config{History: 10})
	assert.Equal(t, nil, err)
	tr := &tree{Store: st}
	s, _ := startServer(t, "127.0.0.1:0")
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go s.Follow(ctx, tr.Store, nil, func(string, ...any) {})
	for i := range 5000 {
		tr.set(t, fmt.Sprintf("/services/web/%d", i%3), fmt.Sprintf("10.0.%d.%d:80", i/250, i%250))
	}
	awaitAddrs(t, s.Addr(), "web.doozer.", "10.0.19.247", "10.0.19.248", "10.0.19.249")
}

// Clients that connect and send nothing, or half a query, or read no answers, delay no other
// client.
func TestSlowClients(t *testing.T) {
	s, stop := startServer(t, "127.0.0.1:0")
	s.zone.Store(zoneOf("web/a 10.0.0.1:80"))
	for i := range 16 {
		conn, err := net.Dial("tcp", s.Addr())
		assert.Equal(t, nil, err)
		defer conn.Close()
		_, err = conn.Write([]byte{0, 40, 1}[:i%4]) // the length of a query, and its first byte
		assert.Equal(t, nil, err)
	}

	m, err := query(s.Addr(), "tcp", "web.doozer.", dns.TypeA)
	assert.Equal(t, nil, err)
	assert.Equal(t, 1, len(m.Answer))
	stop()
	_, err = net.Dial("tcp", s.Addr())
	assert.T(t, err != nil)
}

// A server ends at once, although it has a connection whose client sends nothing.
func TestSlowClientDoesNotDelayTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(netenv.With(t.Context(), new(memnet.Network)))
		defer stop()
		l, err := netenv.Listen(ctx, "127.0.0.1:0")
		assert.Equal(t, nil, err)
		s := &Server{tcp: l, conns: newConnLimit(maxConns())}
		var serving sync.WaitGroup
		serving.Go(func() { s.serveTCP(ctx) })

		_, err = netenv.Dial(ctx, "tcp", s.Addr())
		assert.Equal(t, nil, err)
		synctest.Wait()
		assert.Equal(t, 1, len(s.conns.slots))

		began := time.Now()
		stop()
		l.Close()
		serving.Wait()
		assert.Equal(t, time.Duration(0), time.Since(began))
	})
}

// The answer comes from the address that the query was sent to, also if the server listens on all
// of them. Otherwise the client would not accept it.
func TestAnswerFromSameAddress(t *testing.T) {
	s, _ := startServer(t, ":0")
	s.zone.Store(zoneOf("web/a 10.0.0.1:80"))
	_, port, err := net.SplitHostPort(s.Addr())
	assert.Equal(t, nil, err)
	for _, host := range []string{"127.0.0.1", "127.0.0.2", "::1"} {
		l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
		if err != nil {
			continue // this machine does not have the address
		}
		l.Close()
		for _, network := range []string{"udp", "tcp"} {
			m, err := query(net.JoinHostPort(host, port), network, "web.doozer.", dns.TypeA)
			assert.Equal(t, nil, err, host)
			assert.Equal(t, 1, len(m.Answer))
		}
	}
}

func TestConfigErrors(t *testing.T) {
	for _, c := range []struct {
		cfg  Config
		want string
	}{
		{Config{Addr: "10.0.0.1", Zones: []string{"doozer"}, Dir: "/services"}, "-dns: "},
		{Config{Addr: ":53", Zones: []string{""}, Dir: "/services"}, "-dns-zone: "},
		{Config{Addr: ":53", Zones: []string{"."}, Dir: "/services"}, "-dns-zone: "},
		{Config{Addr: ":53", Zones: []string{"a..b"}, Dir: "/services"}, "-dns-zone: "},
		{Config{Addr: ":53", Zones: []string{"a b"}, Dir: "/services"}, "-dns-zone: "},
		{Config{Addr: ":53", Zones: []string{strings.Repeat("a.", 51)}, Dir: "/services"}, "-dns-zone: "},
		{Config{Addr: ":53", Zones: []string{"doozer"}, Dir: "services"}, "-dns-dir: "},
		{Config{Addr: ":53", Zones: []string{"doozer"}, Dir: "/"}, "-dns-dir: "},
	} {
		err := c.cfg.Check()
		assert.T(t, err != nil && strings.HasPrefix(err.Error(), c.want), c, err)
	}
	assert.Equal(t, nil, Config{Addr: ":53", Zones: []string{"Services.Example.com."}, Dir: "/a/b"}.Check())
}

// Metrics count each answer once, and describe the zone.
func TestMetricsCountAnswers(t *testing.T) {
	s, _ := startServer(t, "127.0.0.1:0")
	var many []string
	for i := range 100 {
		many = append(many, fmt.Sprintf("many/%d 10.0.0.%d:80", i, i))
	}
	z := zoneOf(append(many, "wrong/x ?")...)
	s.zone.Store(z)
	for _, name := range []string{"many.doozer.", "no.doozer.", "no.doozer."} {
		_, err := query(s.Addr(), "udp", name, dns.TypeA)
		assert.Equal(t, nil, err)
	}
	q := packQuery(new(dns.Msg).SetQuestion("many.doozer.", dns.TypeA))
	s.metrics.countAnswer(z.answerQuery(nil, q, 0, 0, ownAddr), true)

	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(s.Metrics()...)
	families, err := registry.Gather()
	assert.Equal(t, nil, err)
	got := make(map[string]float64)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			name := strings.TrimPrefix(f.GetName(), "doozerd_dns_")
			for _, label := range m.GetLabel() {
				name += " " + label.GetValue()
			}
			if v := m.GetCounter().GetValue() + m.GetGauge().GetValue(); v != 0 {
				got[name] = v
			}
		}
	}
	assert.Equal(t,
		map[string]float64{
			"answers_total NOERROR":  2,
			"answers_total NXDOMAIN": 2,
			"truncated_total":        1,
			"limited_total":          1,
			"instances":              100,
			"instances_ignored":      1,
		}, got)
}

// doc/prometheus/metrics.txt has all metrics, with their help texts.
func TestMetricsAreDocumented(t *testing.T) {
	s, _ := startServer(t, "127.0.0.1:0")
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(s.Metrics()...)
	families, err := registry.Gather()
	assert.Equal(t, nil, err)
	var want []string
	for _, f := range families {
		labels := ""
		if len(f.GetMetric()[0].GetLabel()) > 0 {
			labels = "{" + f.GetMetric()[0].GetLabel()[0].GetName() + "}"
		}
		want = append(want, fmt.Sprintf("%s%s %s %s", f.GetName(), labels, strings.ToLower(f.GetType().String()),
			f.GetHelp()))
	}

	list, err := os.ReadFile("../../doc/prometheus/metrics.txt")
	assert.Equal(t, nil, err)
	got := regexp.MustCompile("(?m)^doozerd_dns_.*$").FindAllString(string(list), -1)
	slices.Sort(want)
	slices.Sort(got)
	assert.T(t, slices.Equal(want, got),
		"doc/prometheus/metrics.txt has to have these lines:\n"+strings.Join(want, "\n"))
}

// With a user, the zone has the services that this user may read, by the user's present rules.
//
// Promise: dns-shows-only-services
func TestDNSShowsWhatUserMayRead(t *testing.T) {
	s, _ := startServerFor(t, "127.0.0.1:0", "resolver")
	tr := newTree(t)
	tr.set(t, "/services/web/a", "10.0.0.1:80")
	tr.set(t, "/services/db/a", "10.0.0.2:80")
	tr.set(t, "/ctl/user/resolver", "read /services/web/*\n")
	ctx, cancel := context.WithCancel(t.Context())
	var following sync.WaitGroup
	following.Go(func() { s.Follow(ctx, tr.Store, nil, func(string, ...any) {}) })
	defer following.Wait()
	defer cancel()
	awaitAddrs(t, s.Addr(), "web.doozer.", "10.0.0.1")
	awaitAddrs(t, s.Addr(), "db.doozer.")
	tr.set(t, "/ctl/user/resolver", "read /services/db/*\n")
	awaitAddrs(t, s.Addr(), "db.doozer.", "10.0.0.2")
	awaitAddrs(t, s.Addr(), "web.doozer.")

	tr.set(t, "/ctl/format", "2")
	tr.set(t, "/ctl/user/@dns", "read /services/web/*\n")
	tr.set(t, "/ctl/user/resolver", "@dns")
	awaitAddrs(t, s.Addr(), "web.doozer.", "10.0.0.1")
	tr.set(t, "/ctl/user/@dns", "read /services/db/*\n")
	awaitAddrs(t, s.Addr(), "db.doozer.", "10.0.0.2")
	awaitAddrs(t, s.Addr(), "web.doozer.")
	tr.del(t, "/ctl/user/resolver")
	awaitAddrs(t, s.Addr(), "db.doozer.")
}

func TestUsersCloseDNS(t *testing.T) {
	s, _ := startServerFor(t, "127.0.0.1:0", "")
	s.closes = true
	tr := newTree(t)
	tr.set(t, "/services/web/a", "10.0.0.1:80")
	ctx, cancel := context.WithCancel(t.Context())
	var following sync.WaitGroup
	following.Go(func() { s.Follow(ctx, tr.Store, nil, func(string, ...any) {}) })
	defer following.Wait()
	defer cancel()
	awaitAddrs(t, s.Addr(), "web.doozer.", "10.0.0.1")
	tr.set(t, "/ctl/user/web", "read /services/**\n")
	awaitAddrs(t, s.Addr(), "web.doozer.")
	tr.del(t, "/ctl/user/web")
	awaitAddrs(t, s.Addr(), "web.doozer.", "10.0.0.1")
	tr.set(t, ctl.HadUsers, "")
	awaitAddrs(t, s.Addr(), "web.doozer.")
	tr.del(t, ctl.HadUsers)
	awaitAddrs(t, s.Addr(), "web.doozer.", "10.0.0.1")
}

// In the durable mode, neither the first zone nor a later one has a change that is not on disk.
func TestFollowShowsDurableChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, saved := newTree(t), int64(0)
		disks := durable.New(tr.Store, func(store.View) durable.Rule {
			rev := saved
			return func(map[string]int64) int64 { return rev }
		})
		save := func() { saved = tr.rev; disks.Update() }
		tr.set(t, ctl.Journals, "J")
		tr.set(t, ctl.Durable, ctl.DurableOn)
		tr.set(t, "/services/a/x", "10.0.0.1:80")
		save()
		tr.set(t, "/services/b/x", "10.0.0.2:80")

		s := &Server{domains: onlyDoozer, dir: "/services", files: store.MustCompileGlob("/services/*/*")}
		go s.Follow(t.Context(), tr.Store, disks, func(string, ...any) {})
		expectServices := func(want int) {
			t.Helper()
			time.Sleep(time.Minute)
			z := s.zone.Load()
			z.mu.RLock()
			defer z.mu.RUnlock()
			assert.Equal(t, want, len(z.services))
		}
		expectServices(1)
		save()
		expectServices(2)
		tr.del(t, "/services/a/x")
		expectServices(2)
		save()
		expectServices(1)
	})
}
