package client

import (
	"bytes"
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/virtual"
)

// heldConn keeps all output from a marker on, and its end, as the socket of a paused node does.
type heldConn struct {
	net.Conn
	mu     sync.Mutex
	marker []byte // nil: none yet
	held   [][]byte
}

func (c *heldConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held == nil && (c.marker == nil || !bytes.Contains(p, c.marker)) {
		return c.Conn.Write(p)
	}
	c.held = append(c.held, bytes.Clone(p))
	return len(p), nil
}

func (c *heldConn) Close() error { return c.SetReadDeadline(time.Now()) }

func (c *heldConn) holdFrom(marker string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.marker = []byte(marker)
}

// resume delivers only the write with the marker, so that no later request undoes it.
func (c *heldConn) resume(t *testing.T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	assert.Equal(t, nil, errorOf(c.Conn.Write(c.held[0])))
}

// The write of a place waits at a paused node. The caller gives up, or gets the lock at another node
// and releases it. The session takes the lock again, and then the first write resumes.
func TestLatePlaceIsRemovedAndHolderStays(t *testing.T) {
	takes := map[string]func(*Session, context.Context, string) (*Lock, error){
		"lock": (*Session).Lock,
		"try":  (*Session).TryLock,
		"elect": func(s *Session, ctx context.Context, dir string) (*Lock, error) {
			l, err := s.client.Election(dir).Campaign(ctx, s, nil)
			if err != nil {
				return nil, err
			}
			return l.Lock, nil
		},
	}
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 3, steadyConfig())
		for name, take := range takes {
			for _, limit := range []time.Duration{lateAfter / 2, time.Second} {
				dir, givesUp := "/"+name+limit.String(), limit < lateAfter
				paused := new(heldConn)
				c := dialClient(t, Config{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
					nc, err := virtual.Dialer(t)(ctx, network, addr)
					if paused.Conn != nil {
						return nc, err
					}
					paused.Conn = nc
					return paused, err
				}}, nodes[0].Addr)
				s := newSession(t, c)
				paused.holdFrom(s.entryPrefix(dir))

				ctx, cancel := context.WithTimeout(t.Context(), limit)
				l, err := take(s, ctx, dir)
				cancel()
				assert.Equal(t, givesUp, err != nil, dir, err)
				if !givesUp {
					assert.Equal(t, nil, l.Unlock(t.Context()))
				}
				l, err = take(s, shortContext(t), dir)
				assert.Equal(t, nil, err)

				time.Sleep(time.Second)
				paused.resume(t)
				time.Sleep(100 * time.Millisecond)
				expectLatePlaceGone(t, l, givesUp)
				c.Close()
			}
		}
	})
}

// expectLatePlaceGone checks that a lock's place is the only one, and whether another one came and went.
func expectLatePlaceGone(t *testing.T, l *Lock, appeared bool) {
	t.Helper()
	c, dir := l.entry.session.client, l.entry.dir
	page, err := c.Search(t.Context(), Search{Glob: dir + "/*"})
	assert.Equal(t, nil, err)
	assert.Equal(t, 1, len(page.Files), dir)
	assert.Equal(t, []any{l.Token(), nil}, []any{page.Files[0].Rev, l.Err()}, dir)

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	ev, err := c.Wait(ctx, dir+"/*", l.Token()+1)
	assert.Equal(t, appeared, err == nil, dir, ev)
}
