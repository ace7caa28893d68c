package dnsserver

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/miekg/dns"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/store"
)

// describe returns all names of a zone with their records, and its sums.
func describe(z *zone) map[string]string {
	all := map[string]string{}
	for _, s := range z.services {
		for name := range s.nodes {
			srv, extra := z.find(name).records(dns.TypeSRV)
			a, _ := z.find(name).records(dns.TypeA)
			all[name] = fmt.Sprint(srv, extra, a)
		}
		all["ignored in "+s.name] = fmt.Sprint(len(s.ignored))
	}

	for tag := range z.tags {
		all["_"+tag] = fmt.Sprint(z.find("_"+tag+"."+z.origin) != nil)
	}
	all[""] = fmt.Sprint(z.serial, z.sums)
	return all
}

// TestZoneAfterChanges changes random services, some of which differ by case alone. The zone is as
// if it had been built at once.
func TestZoneAfterChanges(t *testing.T) {
	s := &Server{domains: onlyDoozer, dir: "/services", log: slog.New(slog.DiscardHandler)}
	var err error
	s.files, err = services.Glob(s.dir)
	assert.Equal(t, nil, err)
	tr, r := newTree(t), rand.New(rand.NewPCG(1, 2))
	z := newZone(s.domains, 0, services.Files(s.visible(t.Context(), tr.View(), tr.View()), s.dir))
	changes, err := tr.Watch(s.files, 0)
	assert.Equal(t, nil, err)
	defer changes.Close()

	values := []string{"10.0.0.%d:80", "db%d:5432", "?%d", `{"host":"10.0.0.%d","port":80,"tags":["eu"]}`, "10.0.0.%d"}
	for range 200 {
		for range r.IntN(5) {
			path := fmt.Sprintf("/services/%s/%d", []string{"web", "Web", "db", "a.b"}[r.IntN(4)], r.IntN(4))
			if r.IntN(2) == 0 {
				tr.del(t, path)
			} else {
				tr.set(t, path, fmt.Sprintf(values[r.IntN(len(values))], r.IntN(9)))
			}
		}
		changed, err := s.takeChanged(changes)
		assert.Equal(t, nil, err)
		s.update(t.Context(), z, tr.View(), changed, func(string, ...any) {})
		v := tr.View()
		want := newZone(s.domains, int64(z.serial), services.Files(s.visible(t.Context(), v, v), s.dir))
		assert.T(t, maps.Equal(describe(want), describe(z)), describe(want), describe(z))
	}
}

func TestUnknownUserIsLogged(t *testing.T) {
	var log strings.Builder
	s := &Server{
		domains: onlyDoozer, dir: "/services", files: store.MustCompileGlob("/services/*/*"), user: "dns",
		log: slog.New(slog.NewTextHandler(&log, nil)),
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	s.followZone(ctx, newTree(t).Store, nil, nil)
	assert.T(t, strings.Contains(log.String(), `is missing or invalid" user=dns`), log.String())
}

// While servers register again after a restore, resolvers get no answer that takes their servers away.
func TestAnswersWhileRelisting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{
			domains: onlyDoozer, dir: "/services", files: store.MustCompileGlob("/services/*/*"),
			log: slog.New(slog.DiscardHandler),
		}
		tr := newTree(t)
		for _, name := range []string{"kept", "Early", "rewritten"} {
			tr.set(t, "/services/"+name+"/a", "10.0.0.1:80")
		}
		serving := fmt.Sprintf("OLD NEW %d serving", tr.View().Rev()+1)
		tr.set(t, ctl.Begun, serving)
		tr.set(t, "/services/Early/a", "10.0.0.3:80") // before the zone is built
		go s.Follow(t.Context(), tr.Store, nil, func(string, ...any) {})
		codesOf := func(names ...string) (codes []string) {
			for _, name := range names {
				rcode, _, _ := s.zone.Load().findNode(new(dns.Msg).SetQuestion(name+".doozer.", dns.TypeA), nil, nil)
				codes = append(codes, dns.RcodeToString[rcode])
			}
			return codes
		}
		after := func(pause time.Duration) []string {
			time.Sleep(pause)
			return codesOf("kept", "back", "late")
		}

		synctest.Wait()
		tr.set(t, "/services/rewritten/a", "10.0.0.3:80")
		tr.set(t, "/services/back/a", "10.0.0.2:80")
		assert.Equal(t, []string{"NOERROR", "SERVFAIL", "SERVFAIL"}, after(time.Second))
		assert.Equal(t, []string{"NOERROR", "NOERROR"}, codesOf("early", "rewritten"))
		assert.Equal(t, []string{"NOERROR", "NOERROR", "SERVFAIL"}, after(reconnectTime))
		tr.set(t, ctl.Begun, serving) // the zone is built again, as after a change of the rules
		assert.Equal(t, []string{"NOERROR", "NOERROR", "SERVFAIL"}, after(time.Second))
		tr.set(t, ctl.Begun, serving+" granting")
		assert.Equal(t, []string{"NOERROR", "NOERROR", "NXDOMAIN"}, after(time.Second))
	})
}

// BenchmarkRegister measures how long DNS takes to show instances that register at once, and one
// among many others.
func BenchmarkRegister(b *testing.B) {
	for _, n := range []int{1000, 10_000} {
		for _, at := range []string{"one service", "a service each"} {
			path := func(i int) string {
				if at == "one service" {
					return fmt.Sprintf("/services/many/%d", i)
				}
				return fmt.Sprintf("/services/s%d/a", i)
			}
			b.Run(fmt.Sprintf("%d at once, %s", n, at), func(b *testing.B) {
				for b.Loop() {
					f := startFollowing(b)
					f.register(n, path)
					f.awaitInstances(n)
					f.end()
				}
			})
		}
		b.Run(fmt.Sprintf("one beside %d", n), func(b *testing.B) {
			f := startFollowing(b)
			f.register(n, func(i int) string { return fmt.Sprintf("/services/s%d/a", i) })
			f.awaitInstances(n)
			i := 0
			for b.Loop() {
				i++
				f.register(1, func(int) string { return fmt.Sprintf("/services/new/%d", i) })
				f.awaitInstances(n + i)
			}
			f.end()
		})
	}
}

// following is a server that follows a store.
type following struct {
	b   *testing.B
	s   *Server
	st  *store.Store
	rev int64
	end func()
}

func startFollowing(b *testing.B) *following {
	b.Helper()
	s, err := Listen(Config{Addr: "127.0.0.1:0", Zones: []string{"doozer"}, Dir: "/services", Log: slog.New(slog.DiscardHandler)})
	noError(b, err)
	st, err := store.New(store.Config{})
	noError(b, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.Follow(ctx, st, nil, func(string, ...any) {})
	}()

	return &following{b: b, s: s, st: st, end: func() {
		cancel()
		<-ended
		s.Close()
	}}
}

// register writes the files of n instances, with one revision for each.
func (f *following) register(n int, path func(i int) string) {
	for i := range n {
		m, err := store.EncodeSet(path(i), fmt.Appendf(nil, "10.%d.%d.1:80", i/250, i%250), store.Clobber)
		noError(f.b, err)
		f.rev++
		noError(f.b, f.st.Apply([]store.Entry{{Seqn: f.rev, Mutation: m}}, f.rev, nil)[0])
	}
}

// awaitInstances waits until the zone has n instances.
func (f *following) awaitInstances(n int) {
	for f.s.zone.Load().currentSums().instances != n {
		time.Sleep(time.Millisecond)
	}
}

func noError(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
