package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto/verbs"
)

// newGrowthBench builds the programs, and returns a benchmark of them.
func newGrowthBench(t *testing.T) *bench {
	dir := t.TempDir()
	for folder, packages := range map[string][]string{
		"../..":                 {"./cmd/doozerd", "./cmd/doozer", "./cmd/doozer-backup"},
		"../../cmd/doozer-etcd": {"."},
	} {
		testenv.TrackSourcesIn(t, folder, packages...)
		assert.Equal(t, nil, testenv.BuildProgramsIn(folder, dir, packages...))
	}

	b := &bench{rounds: 2, progress: io.Discard}
	b.doozerd, b.doozerEtcd = filepath.Join(dir, "doozerd"), filepath.Join(dir, "doozer-etcd")
	return b
}

// Each operation runs and gets the right answers. The stores are small: those of the page take
// minutes.
func TestGrowth(t *testing.T) {
	b := newGrowthBench(t)
	for _, g := range growths() {
		g.usual, g.times = 10, min(g.times, 3)
		prepare := g.prepare
		g.prepare = func(n *growthNode, size int) (operation, error) {
			// A busy machine can stand still for longer than the default lease.
			if _, err := n.Set(n.ctx, ctl.Lease, client.Clobber, []byte("10m")); err != nil {
				return nil, err
			}
			return prepare(n, size)
		}

		t.Run(g.name(), func(t *testing.T) {
			got := &table{columns: []string{"operation", "usual size", "ten times", "ratio"}}
			assert.Equal(t, nil, g.addRow(t.Context(), b, got))

			assert.Equal(t, []goal{{row: g.name(), column: 3, most: g.most}}, got.goals)
			cells := func(column int) []float64 { return got.cells[cell{g.name(), column}] }
			for round := range b.rounds {
				assert.T(t, cells(1)[round] > 0 && cells(3)[round] == cells(2)[round]/cells(1)[round], got)
			}
		})
	}
}

// Each verb, each route and each call of etcd's API is sent by a row of the table.
func TestGrowthHasEveryRequest(t *testing.T) {
	missing := make(map[string]bool)
	for verb := range verbs.Protocol().All() {
		missing[verb.String()] = true
	}
	for _, service := range []grpc.ServiceDesc{
		pb.KV_ServiceDesc, pb.Watch_ServiceDesc, pb.Lease_ServiceDesc, pb.Cluster_ServiceDesc, pb.Maintenance_ServiceDesc,
		pb.Auth_ServiceDesc, v3lockpb.Lock_ServiceDesc, v3electionpb.Election_ServiceDesc,
	} {
		for _, m := range service.Methods {
			missing["/"+service.ServiceName+"/"+m.MethodName] = true
		}
		for _, s := range service.Streams {
			missing["/"+service.ServiceName+"/"+s.StreamName] = true
		}
	}
	routes := http.NewServeMux()
	patterns := regexp.MustCompile(`"([A-Z]+ /[^"]*)"`).FindAllStringSubmatch(readText(t, "../../web/routes.go"), -1)
	assert.T(t, len(patterns) > 30, patterns)
	for _, found := range patterns {
		routes.Handle(found[1], http.NotFoundHandler())
		missing[found[1]] = true
	}
	delete(missing, "GET /debug/pprof/") // Go's own routes, which a node serves only on request

	names := make(map[string]bool)
	for _, part := range agedParts() {
		for _, r := range part.rows {
			assert.T(t, !names[r.name()], "two rows have the name", r.name())
			names[r.name()] = true
			for _, s := range r.steps {
				if method, target, isHTTP := strings.Cut(s.name, " "); isHTTP {
					_, s.name = routes.Handler(httptest.NewRequest(method, target, nil))
				}
				delete(missing, s.name)
			}
		}
	}
	for name := range missing {
		t.Errorf("%s has no row in growth_requests.go", name)
	}
}

// Each request to an aged cluster gets the right answer, and has its figures and goals. The clusters are
// small.
func TestAgedRequests(t *testing.T) {
	if testing.Short() {
		t.Skip("starts two clusters")
	}
	b := newGrowthBench(t)
	b.rounds = 1
	tables, err := b.measureAged(t.Context(), 200, time.Microsecond)
	if err != nil {
		t.Fatal(err)
	}
	for i, part := range agedParts() {
		assert.Equal(t, len(part.rows), len(tables[i].rows))
		for _, r := range part.rows {
			cells := func(column int) float64 { return tables[i].cells[cell{r.name(), column}][0] }
			assert.T(t, cells(1) > 0 && cells(2) > 0 && cells(4) > 0, r.name())
		}
		assert.T(t, len(tables[i].goals) > 2*len(part.rows))
	}
}
