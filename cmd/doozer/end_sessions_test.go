package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
)

// startWithJobs starts a cluster with the user jobs, and returns a client of that user. The commands run
// with the secret in DOOZER_RWSECRET, which must be failoverSecret.
func startWithJobs(t *testing.T) (*virtualCluster, *client.Client) {
	secrets, err := access.New(failoverSecret, "")
	assert.Equal(t, nil, err)
	c := &virtualCluster{virtual.Network(t), memcluster.Start(t, 3, peer.Config{Addr: virtualAddr, Secrets: secrets})}
	secret, o := c.run("user", "add", "jobs", "write", "/jobs/**")
	assert.Equal(t, 0, o.Status, o)
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return c.network.Dial(ctx, addr) }
	jobs, err := client.Config{DialContext: dial, Secret: strings.TrimSpace(secret)}.Dial(t.Context(), c.nodes[1].Addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { jobs.Close() })
	return c, jobs
}

func newSession(t *testing.T, c *client.Client) *client.Session {
	s, err := c.NewSession(t.Context())
	assert.Equal(t, nil, err)
	return s
}

func TestEndedSessionKeepsItsLockForTheDelay(t *testing.T) {
	const leaseAndDelay = 26 * time.Second
	t.Setenv("DOOZER_RWSECRET", failoverSecret)
	inVirtualTime(t, func(t *testing.T) {
		ctx := t.Context()
		c, server := startWithJobs(t)
		for _, way := range []struct {
			command string
			wait    time.Duration
		}{
			{"rm ", leaseAndDelay}, {"rm -now ", 0}, {"end-sessions -f ", leaseAndDelay}, {"end-sessions -f -now ", 0},
		} {
			s, target := newSession(t, server), "jobs"
			l, err := s.Lock(ctx, "/jobs/lock")
			assert.Equal(t, nil, err)
			assert.Equal(t, nil, s.DelayExpiry(ctx, 20*time.Second))
			_, err = s.Set(ctx, "/jobs/online", client.Missing, nil)
			assert.Equal(t, nil, err)
			if way.command[0] == 'r' {
				target = ctl.Sessions + "/" + s.Name()
			}

			began := time.Now()
			c.expect(t, 0, way.command+target)
			if way.command == "rm -now " {
				c.expect(t, 22, "stat "+l.Path())
			}
			<-l.Done()
			assert.T(t, time.Since(began) < time.Second, way)
			next := newSession(t, server)
			_, err = next.Lock(ctx, "/jobs/lock")
			assert.Equal(t, nil, err)
			waited := time.Since(began)
			assert.T(t, waited >= way.wait && waited < way.wait+3*time.Second, way, waited)
			assert.Equal(t, nil, next.Close(ctx))
			c.expect(t, 22, "stat /jobs/online")
		}
	})
}

// Sessions take their first locks at all moments of the command.
func TestEndingUnusedSessionsSparesEachHolder(t *testing.T) {
	t.Setenv("DOOZER_RWSECRET", failoverSecret)
	inVirtualTime(t, func(t *testing.T) {
		c, server := startWithJobs(t)
		sessions := make([]*client.Session, 60)
		for i := range sessions {
			sessions[i] = newSession(t, server)
		}

		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		var locking sync.WaitGroup
		locks := make([]*client.Lock, len(sessions))
		for i, s := range sessions[1:] {
			locking.Go(func() {
				time.Sleep(time.Duration(i) * 500 * time.Microsecond)
				locks[i], _ = s.Lock(ctx, "/jobs/"+s.Name())
			})
		}
		c.expect(t, 0, "end-sessions -f -unused jobs")
		locking.Wait()
		time.Sleep(time.Second)
		assert.Equal(t, client.ErrSessionLost, sessions[0].Err())
		for i, l := range locks {
			assert.T(t, l == nil || l.Err() == nil, i)
		}
	})
}

// Sessions take their first locks at all moments of the command. None of these locks is freed at once.
func TestLockTakenJustBeforeEndOutlastsSession(t *testing.T) {
	t.Setenv("DOOZER_RWSECRET", failoverSecret)
	inVirtualTime(t, func(t *testing.T) {
		c, server := startWithJobs(t)
		sessions := make([]*client.Session, 60)
		for i := range sessions {
			sessions[i] = newSession(t, server)
		}

		var locking sync.WaitGroup
		locks := make([]*client.Lock, len(sessions))
		for i, s := range sessions {
			locking.Go(func() {
				time.Sleep(time.Duration(i) * 500 * time.Microsecond)
				locks[i], _ = s.Lock(t.Context(), "/jobs/"+s.Name())
			})
		}
		c.expect(t, 0, "end-sessions -f jobs")
		locking.Wait()
		assert.T(t, locks[0] != nil && locks[len(locks)-1] == nil, "the locks do not span the command")

		next := newSession(t, server)
		for i, s := range sessions {
			if locks[i] != nil {
				_, err := next.TryLock(t.Context(), "/jobs/"+s.Name())
				assert.T(t, errors.Is(err, client.ErrLocked), i, err)
			}
		}

		c.expect(t, 0, "del -now "+ctl.Sessions+"/"+sessions[0].Name()+" -1")
		_, err := next.TryLock(t.Context(), "/jobs/"+sessions[0].Name())
		assert.Equal(t, nil, err)
	})
}

// Sessions that end by themselves during the command do not each cost a round trip.
func TestEndingSessionsThatExpireInCrowds(t *testing.T) {
	const sessions, perTxn = 2000, 500
	t.Setenv("DOOZER_RWSECRET", failoverSecret)
	inVirtualTime(t, func(t *testing.T) {
		ctx := t.Context()
		c, jobs := startWithJobs(t)
		c.expect(t, 0, "put /ctl/lease 1h")
		path := func(i int) string { return fmt.Sprintf("%s/s%04d", ctl.Sessions, i) }
		commit := func(from, to int, add func(*client.Txn, int)) int64 {
			txn := new(client.Txn)
			for i := from; i < to; i++ {
				add(txn, i)
			}
			rev, err := jobs.Commit(ctx, txn)
			assert.Equal(t, nil, err)
			return rev
		}
		var rev int64
		began := time.Now()
		for i := 0; i < sessions; i += perTxn {
			rev = commit(i, i+perTxn, func(txn *client.Txn, i int) { txn.Set(path(i), client.Missing, nil) })
		}
		roundTrip := time.Since(began) / (sessions / perTxn)

		var others sync.WaitGroup
		others.Go(func() {
			_, err := jobs.Wait(ctx, path(0), rev+1)
			assert.Equal(t, nil, err)
			began := time.Now()
			commit(1000, 1000+perTxn, func(txn *client.Txn, i int) { txn.Del(path(i), client.Clobber) })
			_, err = jobs.Wait(ctx, path(sessions-1), rev+1)
			assert.Equal(t, nil, err)
			assert.T(t, time.Since(began) < perTxn/5*roundTrip, time.Since(began), roundTrip)
		})
		c.expect(t, 0, "end-sessions -f jobs")
		others.Wait()
		c.expect(t, 22, "stat "+path(1000+perTxn))
	})
}
