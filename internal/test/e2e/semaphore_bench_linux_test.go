package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

const poolDir, poolHolders = "/app/pool", 3

// BenchmarkSemaphore measures the CPU time of passing a semaphore on, at three durable nodes with
// TLS. In each operation a random holder releases, the next waiter gets its place, and the former
// holder queues again. Each contender has its own session and connection, as a restricted user.
// The leases are long, so renewals do not count.
func BenchmarkSemaphore(b *testing.B) {
	for _, transport := range []string{"tcp", "http"} {
		for _, waiters := range []int{100, 1000} {
			b.Run(fmt.Sprintf("%s/waiters=%d", transport, waiters), func(b *testing.B) {
				passSemaphore(b, transport == "http", waiters)
			})
		}
	}
}

func passSemaphore(b *testing.B, overHTTP bool, waiters int) {
	c := testcluster.ForTest(b, testcluster.Config{Rights: []string{"write /app/**"}})
	p := &workerPool{b: b, cluster: c, granted: make(chan chan struct{})}
	p.ctx, p.stop = context.WithCancelCause(b.Context())
	defer p.running.Wait()
	defer p.stop(nil)

	db := p.dial()
	for i := range poolHolders + waiters {
		if overHTTP {
			p.startWorker(p.httpContender(db, c.URLs()[i%len(c.Machines)]))
		} else {
			p.startWorker(p.tcpContender())
		}
	}
	for queued := 0; queued < poolHolders+waiters; time.Sleep(50 * time.Millisecond) {
		page, err := db.Search(p.ctx, client.Search{Glob: poolDir + "/*", Count: true, NoFiles: true})
		p.must(err)
		queued = page.Count
	}
	var holders [poolHolders]chan struct{}
	for i := range holders {
		holders[i] = p.nextHolder()
	}

	var pids []int
	for _, m := range c.Machines {
		pids = append(append(pids, m.Cmd.Process.Pid), testcluster.Children(m.Cmd.Process.Pid)...) // with the journal
	}
	nodes, clients := p.cpuMicros(pids...), p.cpuMicros(os.Getpid())
	rng := modeltest.Rand(b)
	for b.Loop() {
		i := rng.IntN(poolHolders)
		close(holders[i])
		holders[i] = p.nextHolder()
	}
	b.ReportMetric((p.cpuMicros(pids...)-nodes)/float64(b.N), "nodes-cpu-µs/op")
	b.ReportMetric((p.cpuMicros(os.Getpid())-clients)/float64(b.N), "clients-cpu-µs/op")
}

// workerPool has the contenders of one run. The first error of a worker ends ctx.
type workerPool struct {
	b       *testing.B
	cluster *testcluster.Cluster
	ctx     context.Context
	stop    context.CancelCauseFunc
	running sync.WaitGroup
	granted chan chan struct{} // a new holder sends a channel, and releases when that is closed
}

// poolContender takes the semaphore, calls work, and releases it.
type poolContender func(work func()) error

func (p *workerPool) must(err error) {
	if err != nil {
		p.b.Fatal(err, context.Cause(p.ctx))
	}
}

func (p *workerPool) cpuMicros(pids ...int) (sum float64) {
	for _, pid := range pids {
		used, err := testcluster.CPUTime(pid)
		p.must(err)
		sum += float64(used.Microseconds())
	}
	return sum
}

func (p *workerPool) nextHolder() (release chan struct{}) {
	select {
	case release = <-p.granted:
	case <-p.ctx.Done():
		p.must(p.ctx.Err())
	}
	return release
}

func (p *workerPool) startWorker(contend poolContender) {
	work := func() {
		release := make(chan struct{})
		select {
		case p.granted <- release:
		case <-p.ctx.Done():
		}
		select {
		case <-release:
		case <-p.ctx.Done():
		}
	}
	p.running.Go(func() {
		var err error
		for err == nil {
			err = contend(work)
		}
		p.stop(err)
	})
}

func (p *workerPool) dial() *client.Client {
	cfg := p.cluster.User.Config()
	cfg.SessionLease = time.Hour
	db, err := cfg.Dial(p.ctx, strings.Join(p.cluster.Addrs(), ","))
	p.must(err)
	p.b.Cleanup(func() { db.Close() })
	return db
}

func (p *workerPool) tcpContender() poolContender {
	s, err := p.dial().NewSession(p.ctx)
	p.must(err)
	return func(work func()) error {
		l, err := s.Semaphore(p.ctx, poolDir, poolHolders)
		if err != nil {
			return err
		}
		work()
		return l.Unlock(p.ctx)
	}
}

// httpContender joins with one request and waits with the next, as Python and TypeScript do.
func (p *workerPool) httpContender(db *client.Client, node string) poolContender {
	s, err := db.NewSession(p.ctx)
	p.must(err)
	own := &http.Transport{TLSClientConfig: p.cluster.HTTPClient().Transport.(*http.Transport).TLSClientConfig}
	p.b.Cleanup(own.CloseIdleConnections)
	user, password, _ := strings.Cut(p.cluster.User.Config().Secret, ":")
	ask := func(method, query, prefer string) (done bool, err error) {
		r, err := http.NewRequestWithContext(p.ctx, method, node+"/v1/locks"+poolDir+"?session="+s.Name()+query, nil)
		if err != nil {
			return false, err
		}
		r.SetBasicAuth(user, password)
		r.Header.Set("Prefer", prefer)
		answer, err := own.RoundTrip(r)
		if err != nil {
			return false, err
		}
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		if answer.StatusCode > http.StatusAccepted {
			err = fmt.Errorf("%s: %s", answer.Status, body)
		}
		return answer.StatusCode == http.StatusOK, err
	}

	return func(work func()) (err error) {
		for held, prefer := false, "wait=0"; !held; prefer = "" {
			if held, err = ask("POST", fmt.Sprint("&wait=55&holders=", poolHolders), prefer); err != nil {
				return err
			}
		}
		work()
		_, err = ask("DELETE", "", "")
		return err
	}
}
