package client

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/proto"
)

// startEcho answers every request at once, as fast as it can.
func startEcho(b *testing.B) (addr string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}

	b.Cleanup(func() { l.Close() })
	go func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			go echoRequests(proto.NewConn(nc, proto.ConnConfig{}))
		}
	}()
	return l.Addr().String()
}

func echoRequests(c *proto.Conn) {
	defer c.Close()
	var q proto.Call
	r := &proto.Response{Tag: new(int32), Flags: ptr[int32](3), Rev: ptr[int64](1 << 20), Stamp: make([]byte, 16)}
	for c.Read() == nil {
		for frame, ok := c.Next(); ok; frame, ok = c.Next() {
			if q.Decode(frame) != nil {
				return
			}
			*r.Tag = q.Tag
			c.Queue(r)
		}
		c.Flush()
	}
}

// BenchmarkSet is the cost of the client and the loopback network alone, for
// as many callers at once on one connection.
func BenchmarkSet(b *testing.B) {
	for _, callers := range []int{1, 16, 64, 256, 1024} {
		b.Run(fmt.Sprint("callers=", callers), func(b *testing.B) {
			c, err := Dial(b.Context(), startEcho(b))
			if err != nil {
				b.Fatal(err)
			}
			defer c.Close()

			value := make([]byte, 64)
			var left atomic.Int64
			left.Store(int64(b.N))
			b.ReportAllocs()
			b.ResetTimer()
			var wg sync.WaitGroup
			for range callers {
				wg.Go(func() {
					for left.Add(-1) >= 0 {
						if _, err := c.Set(b.Context(), "/bench/key", Clobber, value); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			wg.Wait()
		})
	}
}

// The cost of one change to a mirror of many files.
func BenchmarkMirrorChange(b *testing.B) {
	for _, n := range []int{100, 10_000, 100_000} {
		b.Run(fmt.Sprint("files=", n), func(b *testing.B) {
			view := new(View)
			var all []Event
			for i := range n {
				all = append(all, Event{Path: fmt.Sprintf("/d/%03d/%d", i%1000, i), Rev: int64(i + 1)})
			}
			view = view.withChanges(all)
			i, change := 0, make([]Event, 1)
			b.ReportAllocs()
			for b.Loop() {
				change[0] = Event{Path: all[i%n].Path, Rev: int64(n + i)}
				view = view.withChanges(change)
				i++
			}
		})
	}
}

// BenchmarkMirrorsConfirm compares the time in which a change reaches 1,000 mirrors with the time in which they
// then confirm it. Each mirror has its own connection to one node.
func BenchmarkMirrorsConfirm(b *testing.B) {
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	node := startNode(b, steadyConfig())
	writer, mirrors := node.pinnedClient(b), make([]*Mirror, 1000)
	for i := range mirrors {
		var err error
		mirrors[i], err = node.pinnedClient(b).Mirror(b.Context(), "/m/**")
		must(err)
	}

	var reaching, confirming time.Duration
	for b.Loop() {
		begun := time.Now()
		rev, err := writer.Set(b.Context(), "/m/v", Clobber, nil)
		must(err)
		for _, m := range mirrors {
			_, err = m.Await(b.Context(), rev)
			must(err)
		}
		reached := time.Now()
		fleet, err := watchers.List(b.Context(), writer.Watchers, []string{"/m"}, rev)
		reaching, confirming = reaching+reached.Sub(begun), confirming+time.Since(reached)
		must(err)
		if fleet.Counts().Current != len(mirrors) {
			b.Fatal(fleet.Counts())
		}
	}
	b.ReportMetric(reaching.Seconds()*1000/float64(b.N), "ms-to-reach")
	b.ReportMetric(confirming.Seconds()*1000/float64(b.N), "ms-to-confirm")
}

// The cost of one change to a discovery of many instances, for a program that picks and for one that lists.
func BenchmarkDiscoveryChange(b *testing.B) {
	for _, use := range []string{"pick", "list"} {
		for _, n := range []int{100, 1000, 10_000} {
			b.Run(fmt.Sprintf("use=%s/instances=%d", use, n), func(b *testing.B) {
				var all []Event
				for i := range n {
					all = append(all, instanceEvent(fmt.Sprint(i), "10.0.0.1:80"))
				}
				view := new(View).withChanges(all)
				b.ReportAllocs()
				for i := 0; b.Loop(); i = (i + 1) % n {
					view = view.withChanges(all[i : i+1])
					if state := (&serviceState{files: view.files, prefix: "/services/web/"}); use == "pick" {
						state.pick(func(int64) int64 { return int64(i) }, nil)
					} else {
						state.allInstances()
					}
				}
			})
		}
	}
}

// The cost of taking and releasing a free lock.
func BenchmarkLock(b *testing.B) {
	s := benchSession(b)
	b.ReportAllocs()
	for b.Loop() {
		l, err := s.Lock(b.Context(), "/lock/b")
		mustSucceed(b, err)
		mustSucceed(b, l.Unlock(b.Context()))
	}
}

// The cost of passing a lock on does not depend on the length of the queue.
func BenchmarkLockInLine(b *testing.B) {
	for _, n := range []int{2, 10, 100} {
		b.Run(fmt.Sprint("waiting=", n), func(b *testing.B) {
			s := benchSession(b)
			var left atomic.Int64
			left.Store(int64(b.N))
			b.ReportAllocs()
			b.ResetTimer()
			var wg sync.WaitGroup
			for range n {
				wg.Go(func() {
					for left.Add(-1) >= 0 {
						l, err := s.Lock(b.Context(), "/lock/b")
						mustSucceed(b, err)
						mustSucceed(b, l.Unlock(b.Context()))
					}
				})
			}
			wg.Wait()
		})
	}
}

func mustSucceed(b *testing.B, err error) {
	if err != nil {
		b.Error(err)
	}
}

func benchSession(b *testing.B) *Session {
	c, err := Dial(shortContext(b), startNode(b, steadyConfig()).Started.Addr)
	mustSucceed(b, err)
	b.Cleanup(func() { c.Close() })
	s, err := c.NewSession(shortContext(b))
	mustSucceed(b, err)
	return s
}
