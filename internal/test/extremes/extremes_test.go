package extremes

import (
	"context"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/web"
)

// allCalls serves HTTP at the first node, and returns the verbs and routes.
func allCalls(t *testing.T, c *Cluster) []Call {
	n := c.Nodes[0]
	server, err := web.New(web.Config{
		Store: n.Store, Node: n.Local, Past: n.Past, ID: n.ID, Counts: n.Counts, Secrets: c.Secrets, Keys: c.Keys,
	})
	assert.Equal(t, nil, err)
	l, err := virtual.Network(t).Listen("127.0.0.1:0")
	assert.Equal(t, nil, err)
	go server.Serve(l)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), lease)
		defer cancel()
		server.Shutdown(ctx)
	})
	return slices.Concat(c.Verbs(), c.Routes(l.Addr().String()))
}

// Its entries in failed_seeds.txt are programs that have found faults. A change of the generators gives each
// seed another program.
func TestExtremeRequests(t *testing.T) {
	testenv.SkipIfRace(t)
	modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
		virtual.Run(t, func(t *testing.T) {
			c := Start(t, seed)
			c.Run(allCalls(t, c))
		})
	})
}

func TestExtremeCrowds(t *testing.T) {
	testenv.SkipIfRace(t)
	if testing.Short() {
		t.Skip("a seed takes seconds")
	}
	modeltest.Run(t, 3, func(t *testing.T, seed uint64) {
		virtual.Run(t, func(t *testing.T) {
			c := StartPopulated(t, seed)
			c.RunCrowds(allCalls(t, c))
		})
	})
}

// Package web has the same test for its routes.
func TestEachVerbHasAGenerator(t *testing.T) {
	for name := range proto.Request_Verb_value {
		if _, ok := verbs[name]; !ok {
			t.Errorf("the verb %s needs a row in tcp.go", name)
		}
	}
}

func TestGeneratedRequestsAreAccepted(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := Start(t, 0)
		c.CheckAccepted(allCalls(t, c))
	})
}
