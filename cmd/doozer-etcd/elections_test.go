package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
)

func (c *callers) campaign(name string, lease int64, value string) *v3electionpb.LeaderKey {
	a, err := c.elections.Campaign(c.ctx, &v3electionpb.CampaignRequest{
		Name:  []byte(name),
		Lease: lease,
		Value: []byte(value),
	})
	l := a.GetLeader()
	c.note("campaign of "+value, fmt.Sprintf("%s %s %d %t", l.GetName(), l.GetKey(), l.GetLease(), l.GetRev() > 0), err)
	return l
}

func (c *callers) proclaim(leader *v3electionpb.LeaderKey, value string) {
	_, err := c.elections.Proclaim(c.ctx, &v3electionpb.ProclaimRequest{Leader: leader, Value: []byte(value)})
	c.note("proclaim "+value, "done", err)
}

func (c *callers) resign(leader *v3electionpb.LeaderKey) {
	_, err := c.elections.Resign(c.ctx, &v3electionpb.ResignRequest{Leader: leader})
	c.note("resign", "done", err)
}

func (c *callers) leader(name string) {
	a, err := c.elections.Leader(c.ctx, &v3electionpb.LeaderRequest{Name: []byte(name)})
	c.note("leader", string(a.GetKv().GetValue()), err)
}

// TestElectionService compares the service with etcd's, also with a candidate that uses package
// concurrency.
func TestElectionService(t *testing.T) {
	t.Parallel()
	var notes [][]string
	for _, addr := range []string{startEtcd(t), startServer(t, startNode(t))} {
		c := newCallers(t, addr)
		for id := range int64(3) {
			c.grant(100 + id)
		}

		c.leader("e")
		c.resign(nil)
		c.proclaim(nil, "nothing")
		c.campaign("e", 99, "no lease")
		observed, err := c.elections.Observe(c.ctx, &v3electionpb.LeaderRequest{Name: []byte("e")})
		assert.Equal(t, nil, err)
		observe := func() {
			a, err := observed.Recv()
			c.note("observed", string(a.GetKv().GetValue()), err)
		}

		a := c.campaign("e", 100, "a")
		observe()
		c.proclaim(a, "a2")
		observe()
		c.leader("e")
		session, err := concurrency.NewSession(c.etcd, concurrency.WithLease(101))
		assert.Equal(t, nil, err)
		won := make(chan error, 1)
		go func() { won <- concurrency.NewElection(session, "e").Campaign(c.ctx, "b") }()
		c.awaitKeys("e/", 2)
		c.resign(a)
		c.note("campaign of b", "done", <-won)
		observe()
		c.proclaim(a, "too late")
		c.resign(a)
		_, err = c.etcd.Revoke(c.ctx, 101)
		assert.Equal(t, nil, err)
		c.campaign("e", 102, "c")
		observe()
		notes = append(notes, c.notes)
	}
	assert.Equal(t, strings.Join(notes[0], "\n"), strings.Join(notes[1], "\n"))
}
