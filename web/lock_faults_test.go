package web

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// Programs take, try and release two locks at three nodes. A request can pause before and after each
// of its steps. Its program then repeats it at another node, and the first request resumes later.
func TestLocksHaveOneHolderUnderFaults(t *testing.T) {
	for _, styles := range [][]lockStyle{{byTxn}, {byToken}, {byID}, {byTxn, byToken, byID}} {
		t.Run(strings.Trim(fmt.Sprint(styles), "[]"), func(t *testing.T) {
			grants, repeats := 0, 0
			modeltest.Run(t, 8, func(t *testing.T, seed uint64) {
				virtual.Run(t, func(t *testing.T) {
					c := newPausingCluster(t)
					programs := make([]*lockProgram, 3)
					for i := range programs {
						programs[i] = &lockProgram{c: c, style: styles[i%len(styles)], rng: rand.New(rand.NewPCG(seed, uint64(i)))}
						c.running.Go(programs[i].run)
					}
					c.running.Wait()

					for _, p := range programs {
						p.checkNoPlaceIsLeft()
						grants, repeats = grants+p.grants, repeats+p.repeats
					}
				})
			})
			assert.T(t, grants > 100 && repeats > 100, grants, repeats)
		})
	}
}

var contendedLocks = []string{"/job", "/job/nested"}

// pausingCluster is a log, and nodes that apply it late. After each entry it checks the holders.
type pausingCluster struct {
	t       *testing.T
	running sync.WaitGroup // programs and requests
	nodes   []*Server

	mu      sync.Mutex
	log     []store.Entry
	latest  *store.Store
	holders map[string]place // by lock, as the programs believe
}

func newPausingCluster(t *testing.T) *pausingCluster {
	c := &pausingCluster{t: t, latest: newWriter(t, store.Config{}).Store, holders: map[string]place{}}
	format, err := store.EncodeSet(ctl.Format, []byte("4"), store.Clobber)
	assert.Equal(t, nil, err)
	_, err = c.append(format)
	assert.Equal(t, nil, err)

	for i := range 3 {
		n := pausingNode{lone{newWriter(t, store.Config{})}, c}
		n.catchUp()
		s, err := New(Config{Store: n.Store, Node: n})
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

func (c *pausingCluster) append(mutation []byte) (int64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rev := int64(len(c.log) + 1)
	c.log = append(c.log, store.Entry{Seqn: rev, Mutation: mutation})
	defer c.checkHolders()
	return rev, c.latest.Apply(c.log[rev-1:], rev, nil)[0]
}

func (c *pausingCluster) checkHolders() {
	for lock, holder := range c.holders {
		token, before := placeOf(c.latest.View(), lock, lock+"/"+holder.Session+ownPlace)
		if token != holder.Token || before != "" {
			c.t.Errorf("at revision %d, the holder of %s with token %d has the place %d, after %q",
				len(c.log), lock, holder.Token, token, before)
			delete(c.holders, lock)
		}
	}
}

func (c *pausingCluster) hold(lock string, holder place, span time.Duration) {
	c.mu.Lock()
	if other, ok := c.holders[lock]; ok {
		c.t.Errorf("%s has two holders: %d and %d", lock, other.Token, holder.Token)
	}
	c.holders[lock] = holder
	c.checkHolders()
	c.mu.Unlock()

	time.Sleep(span)

	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.holders, lock)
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
		n.Apply(missing, int64(len(n.c.log)), nil)
	}
}

func (n pausingNode) Sync(ctx context.Context) error {
	pauseRequest(ctx)
	n.catchUp()
	pauseRequest(ctx)
	return nil
}

func (n pausingNode) Commit(ctx context.Context, mutation []byte) (int64, error) {
	pauseRequest(ctx)
	rev, err := n.c.append(mutation)
	n.catchUp()
	pauseRequest(ctx)
	return rev, err
}

func (n pausingNode) CommitOnce(ctx context.Context, _ *rights.Login, m []byte, id store.WriteID) (int64, error) {
	return n.Commit(ctx, store.Identify(m, &id))
}

func (n pausingNode) Spread() time.Duration { return 0 }

// lockStyle is how a program leaves a queue.
type lockStyle string

const (
	byTxn   lockStyle = "txn" // as the libraries up to 1.5.0
	byToken lockStyle = "token"
	byID    lockStyle = "id"
)

type lockProgram struct {
	c       *pausingCluster
	style   lockStyle
	rng     *rand.Rand
	session string

	grants, repeats int
}

type lockAnswer struct {
	Session string
	Held    bool
	Token   int64

	status int
	etag   string
}

// ask sends a request to further nodes until one answers. No node notices that the program has left.
func (p *lockProgram) ask(method, address, body string) lockAnswer {
	answers := make(chan lockAnswer, 1)
	for node := p.rng.IntN(len(p.c.nodes)); ; node++ {
		ctx := context.WithValue(context.Background(), pausesKey{}, rand.New(rand.NewPCG(p.rng.Uint64(), 0)))
		p.c.running.Go(func() {
			w := httptest.NewRecorder()
			r := httptest.NewRequestWithContext(ctx, method, "http://localhost/v1/"+address, strings.NewReader(body))
			r.Header.Set("Content-Type", "application/json")
			pauseRequest(ctx)
			p.c.nodes[node%len(p.c.nodes)].ServeHTTP(w, r)

			got := lockAnswer{status: w.Code, etag: strings.Trim(w.Header().Get("ETag"), `"`)}
			if w.Code >= 500 || w.Code == http.StatusBadRequest || got.etag == "" && json.Unmarshal(w.Body.Bytes(), &got) != nil {
				p.c.t.Error(method, address, w.Code, w.Body)
			}
			select {
			case answers <- got:
			default:
			}
		})
		select {
		case got := <-answers:
			return got
		case <-time.After(300 * time.Millisecond):
			p.repeats++
		}
	}
}

func (p *lockProgram) newID() string {
	if p.style != byID {
		return ""
	}
	return fmt.Sprintf("&id=%016x&stamp=%s", p.rng.Uint64(), p.c.nodes[0].freshStamp())
}

func (p *lockProgram) run() {
	p.session = p.ask("POST", "sessions?lease=3600"+p.newID(), "").Session
	for range 30 {
		lock := contendedLocks[p.rng.IntN(4)/3]
		address := []string{"locks", "elections"}[p.rng.IntN(2)] + lock + "?session=" + p.session + p.newID()
		wait := []string{"", "", "&wait=1"}[p.rng.IntN(3)]

		got := p.ask("POST", address+wait, "")
		for got.status == http.StatusAccepted && p.rng.IntN(2) == 0 {
			got = p.ask("POST", address+wait, "")
		}
		if got.Held {
			p.grants++
			p.c.hold(lock, place{Session: p.session, Token: got.Token}, time.Duration(p.rng.Int64N(int64(time.Second))))
		}
		p.leave(lock, address)
	}
}

func (p *lockProgram) leave(lock, address string) {
	if p.style != byID {
		file := lock + "/" + p.session + ownPlace
		token := p.ask("GET", "files"+file, "").etag
		if token == "" {
			return
		}
		if p.style == byTxn {
			p.ask("POST", "txn", fmt.Sprintf(`{"steps":[{"op":"del","path":%q,"rev":%s}]}`, file, token))
			return
		}
		address += "&token=" + token
	}
	if got := p.ask("DELETE", address, ""); got.status != http.StatusOK {
		p.c.t.Error("DELETE", address, got)
	}
	p.checkNoPlaceIsLeft()
}

// Without ids, a late request can create a place, and the libraries look for it: see their tests.
func (p *lockProgram) checkNoPlaceIsLeft() {
	for _, lock := range contendedLocks {
		if _, rev := p.c.latest.View().Stat(lock + "/" + p.session + ownPlace); rev > 0 && p.style == byID {
			p.c.t.Errorf("the abandoned place %d is in the queue of %s", rev, lock)
		}
	}
}
