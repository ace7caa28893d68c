package peer

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/balance"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// The third member is far away, and the fourth node is a follower.
func TestMembersLearnEachOthersClients(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes, processes := startOnHosts(t, 4)
		processes[2].Host().SetDelay(10 * time.Millisecond)
		knownAt := func(r *running) map[string]balance.Member {
			others, byID := make(chan []balance.Member, 1), make(map[string]balance.Member)
			r.node.inbox.call(func(l *loop) { others <- l.exchangeCrowds(0) })
			for _, m := range <-others {
				byID[m.ID] = m
			}
			return byID
		}
		dialFrom(t, processes[0], nodes[1])
		dialFrom(t, processes[0], nodes[1]).Close()
		time.Sleep(3 * balance.Round)

		known := knownAt(nodes[0])
		near, far := known[nodes[1].node.ID()], known[nodes[2].node.ID()]
		assert.Equal(t, []int{2, 1, 0}, []int{len(known), near.Clients, far.Clients})
		assert.T(t, near.IsHealthy && near.Age <= balance.Round && near.RoundTrip < 5*time.Millisecond, near)
		assert.T(t, far.RoundTrip >= 10*time.Millisecond, far)
		assert.Equal(t, 0, len(knownAt(nodes[3])))

		nodes[1].node.life.advance(phaseLeaving)
		processes[2].SetPaused(true)
		time.Sleep(time.Second)
		assert.T(t, !knownAt(nodes[0])[far.ID].IsHealthy)
		processes[2].SetPaused(false)
		time.Sleep(2 * balance.Round)
		assert.T(t, knownAt(nodes[0])[near.ID].Age > 2*balance.Round)
	})
}
