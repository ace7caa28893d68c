package web

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// Programs take, try and release two locks at three nodes. A request can pause before and after each
// of its steps. Its program then repeats it at another node, and the first request resumes later,
// also during a later try or campaign. An operator changes the rules and secrets of waiters.
//
// A lock has one holder. With ids, a waiter keeps its turn, a leader publishes its own value, and no
// abandoned place stays once its program may delete it.
func TestLocksHaveOneHolderUnderFaults(t *testing.T) {
	contendUnderFaults(t, []int{1}, [][]lockStyle{
		{byTxn}, {byToken}, {byID}, {voidsLater}, {voidsFirst}, {byTxn, byToken, byID, voidsLater, voidsFirst},
	})
}

// The same for semaphores. Some requests have another number of holders, or want a plain lock.
func TestSemaphoresKeepTheirLimitUnderFaults(t *testing.T) {
	contendUnderFaults(t, []int{2, 2, 2, 2, 2, 2, 2, 2, 3, 1}, [][]lockStyle{
		{byToken, byID, byID, voidsFirst, voidsFirst, voidsFirst},
	})
}

// contendUnderFaults runs each mix of programs. Each of their requests has one of the limits.
func contendUnderFaults(t *testing.T, limits []int, mixes [][]lockStyle) {
	for _, styles := range mixes {
		t.Run(strings.Trim(fmt.Sprint(styles), "[]"), func(t *testing.T) {
			grants, repeats, denials := 0, 0, 0
			modeltest.Run(t, 5, func(t *testing.T, seed uint64) {
				virtual.Run(t, func(t *testing.T) {
					c := newPausingCluster(t)
					programs := make([]*lockProgram, max(3, len(styles)))
					for i := range programs {
						programs[i] = newLockProgram(c, fmt.Sprint("user", i), styles[i%len(styles)], rand.NewPCG(seed, uint64(i)))
						programs[i].limits = limits
						c.running.Go(programs[i].run)
					}
					c.running.Wait()

					for _, p := range programs {
						p.checkNoPlaceIsLeft(contendedLocks...)
						grants, repeats, denials = grants+p.grants, repeats+p.repeats, denials+p.denials
					}
				})
			})
			assert.T(t, grants > 100 && repeats > 100 && denials > 10, grants, repeats, denials)
		})
	}
}

var contendedLocks = []string{"/job", "/job/nested"}

// pausingCluster is a log, and nodes that apply it late. After each entry it checks the places that
// the programs count on.
type pausingCluster struct {
	t       *testing.T
	running sync.WaitGroup // programs, requests and changes of users
	nodes   []*Server

	mu      sync.Mutex
	log     []store.Entry
	latest  *store.Store
	holders map[string]grant // by file, as the programs believe; a nil value is not checked
	waiters map[string]int64 // the tokens, by file
}

// grant is a place that holds, with the limit that its program has asked for.
type grant struct {
	place
	limit int
}

func newPausingCluster(t *testing.T) *pausingCluster {
	c := &pausingCluster{
		t: t, latest: newWriter(t, store.Config{}).Store, holders: map[string]grant{}, waiters: map[string]int64{},
	}
	c.set(ctl.Format, "4")
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)

	for i := range 3 {
		n := pausingNode{lone{newWriter(t, store.Config{})}, c}
		n.catchUp()
		s, err := New(Config{Store: n.Store, Node: n, Secrets: secrets})
		assert.Equal(t, nil, err)
		t.Cleanup(func() { assert.Equal(t, nil, s.Shutdown(context.Background())) })
		c.nodes = append(c.nodes, s)
		go func() {
			for ; t.Context().Err() == nil; time.Sleep(time.Duration(1+3*i) * 100 * time.Millisecond) {
				n.catchUp()
			}
		}()
	}
	return c
}

func (c *pausingCluster) set(path, value string) {
	mutation, err := store.EncodeSet(path, []byte(value), store.Clobber)
	if err == nil {
		_, err = c.append(mutation)
	}
	if err != nil {
		c.t.Error(path, err)
	}
}

func (c *pausingCluster) setUser(name, password, rules string) {
	secret, err := rights.NewSecret("1", password)
	if err != nil {
		c.t.Error(name, err)
	}
	c.set(rights.FilePath(name), secret.String()+"\n"+rules)
}

func (c *pausingCluster) append(mutation []byte) (int64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rev := int64(len(c.log) + 1)
	c.log = append(c.log, store.Entry{Seqn: rev, Mutation: mutation})
	defer c.checkPlaces()
	return rev, c.latest.Apply(c.log[rev-1:], rev, nil)[0]
}

// checkPlaces checks that each holder is among the first, and that each waiter has its place. So
// waiters are served in order.
func (c *pausingCluster) checkPlaces() {
	v := c.latest.View()
	for file, holder := range c.holders {
		lock, before := path.Dir(file), []string{}
		v.LatestUpTo(holder.Token-1, lock, func(other string, _ int64) bool { before = append(before, other); return true })
		switch value, token := v.Get(file); {
		case token != holder.Token || len(before) >= holder.limit:
			c.t.Errorf("at revision %d, the holder of %s with token %d has the place %d, after %q",
				len(c.log), lock, holder.Token, token, before)
		case holder.value != nil && !bytes.Equal(value, holder.value):
			c.t.Errorf("at revision %d, the campaign %q leads %s, which shows %q", len(c.log), holder.value, lock, value)
		default:
			continue
		}
		delete(c.holders, file)
	}
	for file, token := range c.waiters {
		if _, rev := v.Stat(file); rev != token {
			c.t.Errorf("at revision %d, the waiter with the place %d in %s has lost its turn", len(c.log), token, path.Dir(file))
			delete(c.waiters, file)
		}
	}
}

func (c *pausingCluster) hold(lock string, holder grant, span time.Duration) {
	c.mu.Lock()
	file, count := lock+"/"+holder.Session+ownPlace, 1
	for otherFile, other := range c.holders {
		if path.Dir(otherFile) != lock {
			continue
		}
		if count++; count > holder.limit || other.limit != holder.limit {
			c.t.Errorf("%s has too many holders: %d with the limit %d, and %d with %d",
				lock, other.Token, other.limit, holder.Token, holder.limit)
		}
	}
	c.holders[file] = holder
	c.checkPlaces()
	c.mu.Unlock()

	time.Sleep(span)

	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.holders, file)
}

// beginWait notes the place that a node has named to a waiter.
func (c *pausingCluster) beginWait(file string, token int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiters[file] = token
	c.checkPlaces()
}

func (c *pausingCluster) endWait(file string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.waiters, file)
}

type pausingNode struct {
	lone
	c *pausingCluster
}

// pausesKey finds the generator of a request's pauses in its context.
type pausesKey struct{}

func pauseRequest(ctx context.Context) {
	rng, longest := ctx.Value(pausesKey{}).(*rand.Rand), 40*time.Millisecond
	if rng.IntN(8) == 0 {
		longest = 3 * time.Second
	}
	time.Sleep(time.Duration(rng.Int64N(int64(longest))))
}

func (n pausingNode) catchUp() {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	if missing := n.c.log[n.View().Applied():]; len(missing) > 0 {
		n.Users().Change(nil, func() store.View {
			n.Apply(missing, int64(len(n.c.log)), nil)
			return n.View()
		})
	}
}

func (n pausingNode) Sync(ctx context.Context) error {
	pauseRequest(ctx)
	n.catchUp()
	pauseRequest(ctx)
	return nil
}

func (n pausingNode) Propose(ps []api.Proposal) { apitest.Answer(ps, n.commit) }

// commit decides again if the user's file changes before the write is applied, as a node does.
func (n pausingNode) commit(p *api.Proposal) (int64, error) {
	ctx := p.To.(*pendingWrite).ctx
	for {
		if err := p.Guarded.Decide(n.View(), p.Mutation); err != nil {
			return 0, err
		}
		mutation, err := apitest.Entry(p)
		if err != nil {
			return 0, err
		}

		pauseRequest(ctx)
		rev, err := n.c.append(mutation)
		n.catchUp()
		pauseRequest(ctx)
		if at, ok := errors.AsType[*store.StepError](err); !ok || at.Step >= int(p.Guarded.Checks()) {
			return rev, p.Guarded.Result(err)
		}
	}
}
