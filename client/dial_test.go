package client

import (
	"context"
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/freeaddr"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// listenAs listens, and answers all if it is alive.
func listenAs(t *testing.T, alive bool) (addr string) {
	l, err := netenv.Listen(virtual.Context(t), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { nc.Close() })
			p := &fakeNode{t: t, nc: nc}
			go func() {
				for q := p.recv(); q != nil && alive; q = p.recv() {
					nc.Write(proto.AppendFrame(nil, answerTo(q, 3)))
				}
			}()
		}
	}()
	return l.Addr().String()
}

// closedAddr returns an address that refuses connections, unless the test starts a node there.
func closedAddr(t *testing.T) string {
	t.Helper()
	addrs, err := freeaddr.Reserve("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	return addrs[0]
}

func TestDialTakesWhoAnswers(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		alive, mute, none := listenAs(t, true), listenAs(t, false), closedAddr(t)
		for range 3 {
			c, err := Config{DialContext: virtual.Dialer(t)}.Dial(shortContext(t),
				"doozer:?ca="+mute+"&ca="+none+"&ca="+alive)
			assert.Equal(t, nil, err)
			assert.Equal(t, alive, c.Addr())
			c.Close()
		}
	})
}

func TestDialUnreachable(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		a, b := closedAddr(t), closedAddr(t)
		_, err := Config{DialContext: virtual.Dialer(t)}.Dial(shortContext(t), "doozer:?ca="+a+"&ca="+b)
		assert.T(t, errors.Is(err, ErrUnreachable), err)
		assert.T(t, strings.Contains(err.Error(), a) && strings.Contains(err.Error(), b), err)
		assert.T(t, !strings.Contains(err.Error(), "\n"), err)
		assert.T(t, errors.Is(err, syscall.ECONNREFUSED), err)

		ctx, cancel := context.WithTimeout(shortContext(t), dialStagger)
		defer cancel()
		_, err = Config{DialContext: virtual.Dialer(t)}.Dial(ctx, listenAs(t, false))
		assert.T(t, errors.Is(err, ErrUnreachable), err)
		assert.T(t, errors.Is(err, context.DeadlineExceeded), err)
	})
}

// The error for a server that is not a doozerd says so.
func TestDialStranger(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for _, greeting := range []string{"", "SSH-2.0-OpenSSH_9.9\r\n", "\x00\x00\x00\x02\xff\xff"} {
			l, err := netenv.Listen(virtual.Context(t), "127.0.0.1:0")
			assert.Equal(t, nil, err)
			defer l.Close()
			go func() {
				if nc, err := l.Accept(); err == nil {
					io.WriteString(nc, greeting)
					nc.Close()
				}
			}()
			_, err = Config{DialContext: virtual.Dialer(t)}.Dial(shortContext(t), l.Addr().String())
			assert.T(t, errors.Is(err, ErrUnreachable), err)
			assert.T(t, strings.HasSuffix(err.Error(), "(is that a doozerd?)"), err)
		}
	})
}

// memberOf makes a node a member of a cluster.
func memberOf(cluster string) func(*fakeMember) {
	return func(a *fakeMember) {
		a.answer = func(q *proto.Request) []*proto.Response {
			if q.GetVerb() != proto.Request_GET || q.GetPath() != ctl.Name {
				return nil
			}
			r := answerTo(q, 3)
			r.Value = []byte(cluster)
			return []*proto.Response{r}
		}
	}
}

// nameServiceOf makes a node a name service that knows one node of a cluster.
func nameServiceOf(cluster, addr string) func(*fakeMember) {
	return func(a *fakeMember) {
		a.answer = func(q *proto.Request) []*proto.Response {
			switch {
			case q.GetVerb() == proto.Request_REV:
				r := answerTo(q, 3)
				r.Rev = ptr[int64](9)
				return []*proto.Response{r}
			case q.GetVerb() == proto.Request_WALK && strings.HasPrefix(q.GetPath(), "/ctl/ns/"+cluster+"/"):
				r := answerTo(q, 5)
				r.Path, r.Value, r.Rev = ptr("/ctl/ns/"+cluster+"/1"), []byte(addr), ptr[int64](1)
				return []*proto.Response{r, answerTo(q, 2)}
			}
			return nil
		}
	}
}

func setMute(is bool) func(*fakeMember) { return func(a *fakeMember) { a.mute = is } }
func setDown(is bool) func(*fakeMember) { return func(a *fakeMember) { a.refuse = is } }

// A name service that does not answer does not keep a client from the nodes that it knows.
func TestSilentNameServiceDelaysNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "ns:1")
		w.do("a:1", memberOf("shop"))
		w.do("ns:1", nameServiceOf("shop", "a:1"))
		cfg := w.config()
		cfg.Boot = "ns:1"
		c, err := cfg.Dial(t.Context(), "doozer:?cn=shop")
		assert.Equal(t, nil, err)
		synctest.Wait()

		for range 3 {
			w.do("ns:1", setMute(true))
			w.do("a:1", setDown(true))
			w.cut("a:1")
			time.Sleep(time.Second) // so that there is a look-up
			w.do("a:1", setDown(false))
			begun := time.Now()
			_, _, err = c.Get(t.Context(), "/a")
			assert.Equal(t, nil, err)
			assert.T(t, time.Since(begun) <= DefaultMaxBackoff, time.Since(begun))
			time.Sleep(time.Minute)
			assert.Equal(t, ErrUnreachable, c.conns.LatestFailure())
		}
		c.Close()
	})
}

// Nor from those that its address names; nor do these, if they do not answer, from those
// that the name service knows.
func TestSilentNameServiceDelaysNoDial(t *testing.T) {
	for _, test := range []struct {
		silent  string
		patient bool
	}{{"ns:1", false}, {"ns:1", true}, {"b:1", false}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "a:1", "b:1", "ns:1")
			w.do("a:1", memberOf("shop"))
			w.do("b:1", memberOf("shop"))
			w.do("ns:1", nameServiceOf("shop", "a:1"))
			w.do(test.silent, setMute(true))
			cfg := w.config()
			cfg.Boot, cfg.Patient = "ns:1", test.patient
			begun := time.Now()
			c, err := cfg.Dial(t.Context(), "doozer:?cn=shop&ca=b:1")
			assert.Equal(t, nil, err)
			assert.T(t, time.Since(begun) <= dialStagger, time.Since(begun))
			c.Close()
		})
	}
}

// A patient client waits for its cluster, and tries as seldom as one that lost it.
func TestPatientDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		w.do("a:1", setDown(true))
		cfg := w.config()
		_, err := cfg.Dial(t.Context(), "a:1")
		assert.T(t, errors.Is(err, ErrUnreachable), err)

		cfg.Patient = true
		begun := time.Now()
		time.AfterFunc(time.Minute, func() { w.do("a:1", setDown(false)) })
		c, err := cfg.Dial(t.Context(), "a:1")
		assert.Equal(t, nil, err)
		took := time.Since(begun)
		assert.T(t, took >= time.Minute && took <= time.Minute+DefaultMaxBackoff, took)
		w.do("a:1", func(*fakeMember) { assert.T(t, len(w.dials) >= 30 && len(w.dials) <= 70, len(w.dials)) })
		c.Close()
	})
}

// A patient client also waits for the name service, and for the nodes that it returns.
func TestPatientDialByName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "ns:1")
		w.do("a:1", memberOf("shop"))
		w.do("ns:1", setDown(true))
		cfg := w.config()
		cfg.Boot, cfg.Patient = "ns:1", true
		time.AfterFunc(10*time.Second, func() { w.do("ns:1", setDown(false)) })
		time.AfterFunc(30*time.Second, func() { w.do("ns:1", nameServiceOf("shop", "a:1")) })
		begun := time.Now()
		c, err := cfg.Dial(t.Context(), "doozer:?cn=shop")
		assert.Equal(t, nil, err)
		took := time.Since(begun)
		assert.T(t, took >= 30*time.Second && took <= 30*time.Second+2*DefaultMaxBackoff, took)
		c.Close()
	})
}

// When its context ends, a patient Dial returns the reason why no node was reached.
func TestPatientDialEnds(t *testing.T) {
	for _, uri := range []string{"a:1", "doozer:?cn=shop", "doozer:?cn=shop&ca=a:1"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			cfg := w.config()
			cfg.Patient, cfg.Boot = true, "ns:1"
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			begun := time.Now()
			_, err := cfg.Dial(ctx, uri)
			assert.Equal(t, 10*time.Second, time.Since(begun))
			assert.T(t, errors.Is(err, ErrUnreachable) && errors.Is(err, context.DeadlineExceeded), err)
			assert.T(t, strings.Contains(err.Error(), ":1: refused"), err)
		})
	}
}

// A patient client does not wait if waiting cannot help.
func TestPatientDialOfTheHopeless(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "ns:1")
		w.do("a:1", refuseVerb(proto.Request_ACCESS, proto.Response_OTHER, "permission denied"))
		w.do("ns:1", refuseVerb(proto.Request_REV, proto.Response_OTHER, "permission denied"))
		cfg := w.config()
		cfg.Patient = true
		begun := time.Now()
		_, err := cfg.Dial(t.Context(), "doozer:?ca=a:1&sk=x")
		assert.T(t, errors.Is(err, ErrPermission), err)

		for boot, why := range map[string]error{"ns:1": ErrPermission, "doozer:?cn=ns": ErrNoBoot} {
			cfg.Boot = boot
			_, err = cfg.Dial(t.Context(), "doozer:?cn=shop")
			assert.T(t, errors.Is(err, why), err)
		}
		_, err = cfg.Dial(t.Context(), "doozer:?cn=*")
		assert.T(t, errors.Is(err, ErrBadPath), err)
		assert.T(t, time.Since(begun) < dialStagger)
	})
}

// nodeOfCluster sets the name of a node's cluster. If it is empty, the name cannot be read.
func nodeOfCluster(cluster string) func(*fakeMember) {
	return func(a *fakeMember) {
		a.answer = func(q *proto.Request) []*proto.Response {
			switch {
			case q.GetVerb() != proto.Request_GET || q.GetPath() != ctl.Name:
				return nil
			case cluster == "":
				return []*proto.Response{refusalOf(q, proto.Response_OTHER, "permission denied")}
			}
			r := answerTo(q, 3)
			r.Value, r.Rev = []byte(cluster), ptr[int64](1)
			return []*proto.Response{r}
		}
	}
}

// An address that the cluster left behind may be another cluster's now: nothing
// is read there, nor written.
func TestOtherCluster(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		a := startNode(t, steadyConfig())
		cfg := steadyConfig()
		cfg.Cluster = "another"
		b := startNode(t, cfg)
		_, err := b.pinnedClient(t).Set(shortContext(t), "/who", Clobber, []byte("B"))
		assert.Equal(t, nil, err)
		_, err = a.pinnedClient(t).Set(shortContext(t), "/ctl/node/stale/addr", Clobber, []byte(b.Started.Addr))
		assert.Equal(t, nil, err)
		c := dialClient(t, Config{}, a.Started.Addr)
		waitForNodes(t, c, 2)
		a.Kill(t)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // in which it notices the loss
		defer cancel()

		_, _, err = c.Get(ctx, "/who")
		assert.T(t, errors.Is(err, ErrUnreachable), err)
		_, err = c.Set(ctx, "/who", Clobber, []byte("written by a client of A"))
		assert.T(t, errors.Is(err, context.DeadlineExceeded), err)
		v, _, err := b.pinnedClient(t).Get(shortContext(t), "/who")
		assert.Equal(t, nil, err)
		assert.Equal(t, "B", string(v))
	})
}

// The client is of the cluster whose name it reads first, be it after ACCESS; a
// node that does not let it be read is let pass.
func TestClusterName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1", "c:1")
		w.do("a:1", nodeOfCluster(""))
		w.do("b:1", nodeOfCluster("other"))
		w.do("c:1", nodeOfCluster(""))
		c := w.client(w.config(), "a:1")
		w.do("a:1", nodeOfCluster("ours")) // as ACCESS would have it
		time.Sleep(2 * findPeriod)
		c.conns.SetNodeAddr("b", "b:1")
		c.conns.SetNodeAddr("c", "c:1")

		for range 3 {
			w.cut(c.conns.Current().Inspect().Addr)
			assert.Equal(t, nil, c.Nop(t.Context()))
		}
		assert.Equal(t, 0, w.got("b:1", proto.Request_NOP))
		assert.T(t, w.got("c:1", proto.Request_NOP) > 0)
		c.Close()
	})
}

// A node that does not let its list be watched is asked for the list less
// and less often.
func TestFindNodesBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		w.do("a:1", func(a *fakeMember) {
			a.answer = func(q *proto.Request) []*proto.Response {
				switch q.GetVerb() {
				case proto.Request_WATCH:
					return []*proto.Response{refusalOf(q, proto.Response_UNKNOWN_VERB, "")}
				case proto.Request_REV:
					r := answerTo(q, 3)
					r.Rev = ptr[int64](5)
					return []*proto.Response{r}
				case proto.Request_WALK:
					return []*proto.Response{answerTo(q, 2)}
				}
				return nil
			}
		})

		c := w.client(w.config(), "a:1")
		time.Sleep(time.Hour)
		n := w.got("a:1", proto.Request_WALK)
		assert.T(t, n > 100 && n < 300, n)
		c.Close()
	})
}
