package client

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// route is how programs reach the cluster, and how long a failure of their node may delay them.
type route struct {
	call, wait time.Duration
	// connect returns how a new program dials. Its first connection goes to the failing node.
	connect func(l *lan) (cfg Config, uri string)
}

// slowestSet is what a failure may cost a write of a client that has all addresses.
const slowestSet = 170 * time.Millisecond

func routes() map[string]route {
	return map[string]route{
		"all addresses": {3 * slowestSet, 4 * time.Second, (*lan).withAllAddrs},
		"balancer":      {10 * slowestSet, 6 * time.Second, (*lan).behindBalancer},
	}
}

// withAllAddrs swaps the failing node with the one that the client happens to dial first.
func (l *lan) withAllAddrs() (Config, string) {
	var first sync.Once
	var swapped map[string]string
	cfg := l.user
	cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		first.Do(func() { swapped = map[string]string{addr: l.nodes[0].Addr, l.nodes[0].Addr: addr} })
		if other, ok := swapped[addr]; ok {
			addr = other
		}
		return l.user.DialContext(ctx, network, addr)
	}
	return cfg, l.nodes[0].Addr + "," + l.nodes[1].Addr + "," + l.nodes[2].Addr
}

// behindBalancer gives three of four connections to the failing node. A firewall drops the packets for
// the nodes' own addresses.
func (l *lan) behindBalancer() (Config, string) {
	var dials atomic.Int32
	cfg := l.user
	cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !strings.HasPrefix(addr, balancerHost) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		turns := []int{0, 0, 0, 1, 0, 0, 0, 2}
		return l.user.DialContext(ctx, network, l.nodes[turns[int(dials.Add(1)-1)%len(turns)]].Addr)
	}
	return cfg, balancerHost
}

// Each public call begins just as its node fails. None fails or takes long, and no lock is lost.
func TestEachCallSurvivesFailureOfNode(t *testing.T) {
	testenv.SkipIfRace(t)
	for way, r := range routes() {
		for name, fail := range nodeFailures() {
			if testing.Short() && (way != "balancer" || name != "cut off") {
				continue
			}
			t.Run(way+"/"+name, func(t *testing.T) {
				const skipped = 30 * 365 * 24 * time.Hour // virtual time begins in 2000, when changes get no time
				virtual.RunWithin(t, skipped+time.Hour, func(t *testing.T) {
					time.Sleep(skipped)
					runCallsInFailure(t, r, fail)
				})
			})
		}
	}
}

func runCallsInFailure(t *testing.T, r route, fail func(*testing.T, *lan)) {
	l := newLAN(t)
	defer l.Reconnect()
	defer l.failing.SetPaused(false)
	other := dialClient(t, l.user, l.nodes[1].Addr)
	rival := newSession(t, other)

	var programs []*program
	calls := failoverCalls()
	for i, name := range slices.Sorted(maps.Keys(calls)) {
		p := &program{t: t, name: name, ctx: shortContext(t), other: other, rival: rival, dir: fmt.Sprint("/app/", i)}
		p.path = p.dir + "/file"
		p.rev = setFile(t, other, p.path, "old")
		p.cfg, p.uri = r.connect(l)
		cfg, uri := r.connect(l)
		first, _, _ := strings.Cut(uri, ",")
		p.c = dialClient(t, cfg, first) // it learns the other addresses
		p.call = calls[name](p)
		assert.Equal(t, l.nodes[0].ID, p.c.conns.Current().Inspect().NodeID, name)
		programs = append(programs, p)
	}
	time.Sleep(100 * time.Millisecond)

	fail(t, l)
	var running sync.WaitGroup
	took := make([]time.Duration, len(programs))
	for i, p := range programs {
		running.Go(func() {
			begun := time.Now()
			if err := p.call(); err != nil {
				t.Errorf("%s: %v", p.name, err)
			}
			took[i] = time.Since(begun)
		})
	}
	time.Sleep(5 * time.Second) // a session without renewals has lost its locks by then
	running.Wait()

	slowest := make(map[time.Duration]time.Duration)
	for i, p := range programs {
		limit := r.call
		if p.waits {
			limit = r.wait
		}
		slowest[limit] = max(slowest[limit], took[i]-p.ownTime)
		if took[i]-p.ownTime > limit {
			t.Errorf("%s took %v, and may take %v", p.name, took[i]-p.ownTime, limit)
		}
		for _, held := range p.held {
			err := held.Err()
			assert.T(t, err == nil || conn.IsAny(err, ErrUnlocked, ErrSessionClosed), p.name, err)
		}
	}
	t.Logf("the slowest call: %v; the slowest wait: %v", slowest[r.call], slowest[r.wait])
}

// Each exported function with a context needs a case in failoverCalls, or a reason here.
func TestEachPublicCallHasFailoverCase(t *testing.T) {
	covered := []string{
		"Dial", "DialEnv", "DialFile", "Config.DialEnv", // they only choose the arguments of Config.Dial
		"HealthCheck.Changes", "Session.AwaitChange", "WithReason", "ReasonDropped", // they ask no node
		"WithHolder", "LockWait", // nor do these
	}
	for name := range failoverCalls() {
		call, _, _ := strings.Cut(name, ",")
		covered = append(covered, call)
	}

	var public []string
	files, err := filepath.Glob("*.go")
	assert.Equal(t, nil, err)
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		assert.Equal(t, nil, err)
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && isPublicCall(f) {
				public = append(public, qualifiedName(f))
			}
		}
	}
	slices.Sort(public)
	slices.Sort(covered)
	for _, name := range public {
		assert.T(t, slices.Contains(covered, name), name, "has no case in failoverCalls")
	}
	assert.Equal(t, public, slices.Compact(covered))
}

func isPublicCall(f *ast.FuncDecl) bool {
	params := f.Type.Params.List
	return f.Name.IsExported() && ast.IsExported(qualifiedName(f)) &&
		len(params) > 0 && types.ExprString(params[0].Type) == "context.Context"
}

func qualifiedName(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return f.Name.Name
	}
	return strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") + "." + f.Name.Name
}

// The kernel of the first address accepts connections for a frozen node.
func TestAddressesOfNameTakeTurns(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		l := newLAN(t)
		l.failing.SetPaused(true)
		defer l.failing.SetPaused(false)
		names := lookup.System{
			LookupHost: func(context.Context, string) ([]string, error) { return []string{"10.0.0.1", "10.0.0.2"}, nil },
			Dial:       l.user.DialContext,
		}.NewResolver(t.Context())
		cfg, begun := l.user, time.Now()
		cfg.DialContext = nil
		c, err := cfg.Dial(lookup.With(t.Context(), names), balancerHost)
		assert.Equal(t, nil, err)
		c.Close()
		require.Less(t, time.Since(begun), 3*slowestSet)
	})
}

// A client that is far from the other nodes would stay at one that is only sick.
func TestWatchLeavesNodeWithoutQuorumForFarOne(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		l := newLAN(t)
		for _, h := range l.members {
			h.SetDelay(10 * time.Millisecond)
		}
		pinned := l.user
		pinned.Pinned = true
		writer := dialClient(t, pinned, l.nodes[1].Addr)
		w, err := dialClient(t, l.user, l.nodes[0].Addr).Watch(shortContext(t), "/app/x", 0)
		assert.Equal(t, nil, err)
		stays, err := dialClient(t, pinned, l.nodes[0].Addr).Watch(shortContext(t), "/app/x", 0)
		assert.Equal(t, nil, err)

		l.cutOff(l.members, true)
		begun, rev := time.Now(), setFile(t, writer, "/app/x", "")
		expectChange(t, w, rev)
		require.Less(t, time.Since(begun), 4*time.Second)
		l.Reconnect()
		expectChange(t, stays, rev) // the node has sent no error
	})
}
