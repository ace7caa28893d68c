package peer

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// slowMembers returns the members that the status of a node calls slow.
func slowMembers(t *testing.T, r *running) (ids []string) {
	status, err := r.node.Status(t.Context())
	assert.Equal(t, nil, err)
	for _, m := range status.Members {
		if m.Slow {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Members and followers name a slow member in their status and log, until it is quick again.
func TestSlowMemberShows(t *testing.T) { virtual.Run(t, slowMemberShows) }

func slowMemberShows(t *testing.T) {
	nodes, processes := startOnHosts(t, 4)
	quick, slow := []*running{nodes[0], nodes[1], nodes[3]}, nodes[2]

	ctx, speedUp := context.WithCancel(t.Context())
	defer speedUp()
	go func() {
		for wait.Sleep(ctx, 3*time.Millisecond) {
			processes[2].SetPaused(true)
			time.Sleep(27 * time.Millisecond)
			processes[2].SetPaused(false)
		}
	}()
	c := dialFrom(t, processes[0], nodes[0])
	writeFor := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			_, err := c.Set(t.Context(), "/n", client.Clobber, nil)
			assert.Equal(t, nil, err)
		}
	}
	writeFor(7 * time.Second) // idle members send their heartbeats together, which hides short stops
	for _, r := range quick {
		assert.Equal(t, []string{slow.ID}, slowMembers(t, r), r.Started.Addr)
		assert.Equal(t, 1, r.logs.count("a member is slow"), r.Started.Addr)
	}

	speedUp()
	writeFor(10 * time.Second)
	assert.Equal(t, []string{slow.ID}, slowMembers(t, quick[0]), "it is remembered")
	time.Sleep(30 * time.Second)
	assert.T(t, !slices.ContainsFunc(nodes, func(r *running) bool { return len(slowMembers(t, r)) > 0 }))
	for _, r := range quick {
		assert.Equal(t, 1, r.logs.count("a slow member has recovered"), r.Started.Addr)
	}
}

func TestSlowDiskShows(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		begun, took := time.Now(), []time.Duration{time.Millisecond, 30 * time.Millisecond, 200 * time.Millisecond}
		nodes, _ := startOnHosts(t, 3, func(i int, cfg *Config) {
			cfg.OwnJournal = func() *proto.OwnJournal {
				var j proto.OwnJournal
				for range time.Since(begun) / time.Second {
					j.Syncs.Add(took[i])
				}
				return &j
			}
		})
		time.Sleep(8 * time.Second)
		for _, r := range nodes {
			assert.Equal(t, []string{nodes[2].ID}, slowMembers(t, r))
		}
	})
}

// A program that embeds a node may read the state of the journal from a disk that hangs.
func TestHungJournalStateStopsNoWrite(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		var hangs atomic.Bool
		nodes, _ := startOnHosts(t, 3, func(_ int, cfg *Config) {
			cfg.OwnJournal = func() *proto.OwnJournal {
				if hangs.Load() {
					<-t.Context().Done()
				}
				return nil
			}
		})
		hangs.Store(true)
		time.Sleep(time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := nodes[0].node.setMembersFile(ctx, "/a", client.Clobber, nil)
		assert.Equal(t, nil, err)
	})
}
