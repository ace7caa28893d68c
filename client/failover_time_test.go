package client

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/seeded"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

const (
	lanSecret    = "the secret of the cluster"
	balancerHost = "doozer.test"
)

// lan is three members with TLS, and a host with the programs of a restricted user.
type lan struct {
	*memnet.Network
	nodes    []*testNode
	failing  *memnet.Process // of the first node
	members  []*memnet.Host  // of the others
	programs *memnet.Host
	user     Config
}

func newLAN(t *testing.T) *lan {
	ca := securetest.New(t, "ca")
	keys, err := secure.Open(ca.Sign(t, time.Hour, x509.ExtKeyUsageServerAuth, "10.0.0.1", "10.0.0.2", "10.0.0.3", balancerHost))
	assert.Equal(t, nil, err)
	secrets, err := access.New(lanSecret, "")
	assert.Equal(t, nil, err)
	cfg := steadyConfig()
	cfg.Addr, cfg.Keys, cfg.Secrets = "10.0.0.1:8046", keys, secrets

	l := &lan{Network: virtual.Network(t), nodes: startCluster(t, 3, cfg)}
	l.failing, l.members = l.nodes[0].Process, []*memnet.Host{l.nodes[1].Process.Host(), l.nodes[2].Process.Host()}
	for _, n := range l.nodes {
		n.Process.Host().SetDelay(250 * time.Microsecond)
	}
	l.programs = l.AddHost("10.0.1.1")
	process := l.programs.Start()
	l.user = Config{
		TLS: Files{CA: ca.File()}, Secret: lanSecret,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return process.Dial(ctx, addr) },
	}

	plain := strings.Repeat("x", rights.MinSecret)
	secret, err := rights.NewSecret("1", plain)
	assert.Equal(t, nil, err)
	setFile(t, dialClient(t, l.user, cfg.Addr), rights.FilePath("web"), secret.String()+"\nwrite /app/**")
	l.user.Secret = "web:" + plain
	time.Sleep(time.Second)
	return l
}

// cutOff drops what some hosts send to the failing node, and with bothWays also what it sends them.
func (l *lan) cutOff(hosts []*memnet.Host, bothWays bool) {
	for _, h := range hosts {
		l.Cut(h, l.failing.Host())
		if bothWays {
			l.Cut(l.failing.Host(), h)
		}
	}
}

// keepWriting writes a file, reads it and awaits its event, for a time. It returns the longest step.
func keepWriting(t *testing.T, random seeded.Rand, c *Client, path string, span time.Duration) (longest time.Duration) {
	ctx := shortContext(t)
	rev, err := c.Rev(ctx)
	assert.Equal(t, nil, err)
	w, err := c.Watch(ctx, path, rev+1)
	assert.Equal(t, nil, err)
	defer w.Close()

	for end := time.Now().Add(span); time.Now().Before(end); time.Sleep(random.Duration(40 * time.Millisecond)) {
		begun := time.Now()
		rev, err := c.Set(ctx, path, Clobber, nil)
		assert.Equal(t, nil, err)
		wrote := time.Now()
		_, read, err := c.Get(ctx, path)
		assert.Equal(t, []any{rev, nil}, []any{read, err})
		ev, err := w.Next()
		assert.Equal(t, []any{rev, nil}, []any{ev.Rev, err}) // a second write would be a further event
		longest = max(longest, wrote.Sub(begun), time.Since(wrote))
	}
	return longest
}

// nodeFailures returns the ways in which the first node can fail.
func nodeFailures() map[string]func(*testing.T, *lan) {
	return map[string]func(*testing.T, *lan){
		"killed":  func(t *testing.T, l *lan) { l.nodes[0].Crash(t) },
		"frozen":  func(_ *testing.T, l *lan) { l.failing.SetPaused(true) },
		"dropped": func(_ *testing.T, l *lan) { l.cutOff(append(l.members, l.programs), true) },
		"deaf":    func(_ *testing.T, l *lan) { l.cutOff(append(l.members, l.programs), false) },
		"cut off": func(_ *testing.T, l *lan) { l.cutOff(l.members, true) },
	}
}

// However a node fails, no call fails or takes 0.4 s, and no write happens twice.
func TestFailureOfNodeGoesUnnoticed(t *testing.T) {
	for name, fail := range nodeFailures() {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				l := newLAN(t)
				random := modeltest.Rand(t)
				var programs sync.WaitGroup
				for i, node := range []int{0, 0, 0, 0, 1, 2} {
					c := dialClient(t, l.user, l.nodes[node].Addr)
					programs.Go(func() {
						longest := keepWriting(t, random, c, fmt.Sprint("/app/", i), 1600*time.Millisecond)
						t.Logf("a client of node %d: %v", node, longest)
						require.Less(t, longest, 400*time.Millisecond)
					})
				}
				time.Sleep(200 * time.Millisecond)
				fail(t, l)
				time.Sleep(800 * time.Millisecond)
				l.failing.SetPaused(false) // the node now finds the first attempts
				l.Reconnect()
				programs.Wait()
			})
		})
	}
}
