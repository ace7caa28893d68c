package client

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// TestReadAll mixes files, searches and a read that fails.
func TestReadAll(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c, ctx := startNode(t, steadyConfig()).pinnedClient(t), shortContext(t)
		first, err := c.Commit(ctx, new(Txn).Set("/k/a", Missing, []byte("1")).Set("/k/b", Missing, []byte("2")))
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, c.Del(ctx, "/k/b", Clobber))

		reads := []Read{{Path: "/k/a"}, {Path: "/k/a", NoValue: true}, {Path: "/k/b"}, {Path: "/k"}, {Search: Search{Glob: "/k/*"}}}
		for want, opts := range map[string][]ReadOption{
			"[/k/a=1] [/k/a=] [] [] [/k/a=1] ":              nil,
			"[/k/a=1] [/k/a=] [/k/b=2] [] [/k/a=1 /k/b=2] ": {At(first)},
		} {
			results, got := c.ReadAll(ctx, reads, opts...), ""
			for i, r := range results {
				var files []string
				for _, f := range r.Files {
					files = append(files, f.Path+"="+string(f.Value))
				}
				got += fmt.Sprint(files, " ")
				assert.T(t, i == 3 && errors.Is(r.Err, ErrIsDir) || i != 3 && r.State == results[0].State, i, r)
			}
			assert.Equal(t, want, got)
		}
		assert.Equal(t, 0, len(c.ReadAll(ctx, nil)))

		mixed := c.ReadAll(ctx, []Read{{Path: "/k/b"}, {Path: "/k/b", At: first}, {Search: Search{Glob: "/k/*"}, At: first}})
		assert.Equal(t, []int{0, 1, 2}, []int{len(mixed[0].Files), len(mixed[1].Files), len(mixed[2].Files)})
	})
}

// ReadAll sends all requests before it waits, and repeats a read whose answer is of an earlier revision.
func TestReadAllHasOneRevision(t *testing.T) {
	c, n := pipeClient(t)
	answerAt := func(q *proto.Request, at int64) *proto.Response {
		a := answerTo(q, 3)
		a.Rev, a.At = &at, &at
		return a
	}
	go func() {
		a, b := n.expect(proto.Request_GET), n.expect(proto.Request_GET)
		n.send(answerAt(a, 5), answerAt(b, 7))
		again := n.expect(proto.Request_GET)
		n.send(answerAt(again, again.GetRev()))
	}()
	for _, r := range c.ReadAll(shortContext(t), []Read{{Path: "/a"}, {Path: "/b"}}) {
		assert.T(t, r.Err == nil && r.Rev == 7 && r.Files[0].Rev == 7, r)
	}
}

// The reads continue on the next connection if theirs is lost.
func TestReadAllOutlastsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		c := w.client(w.config(), "a:1")
		defer c.Close()
		asked := 0
		w.do("a:1", func(m *fakeMember) {
			m.answer = func(q *proto.Request) []*proto.Response {
				if !q.GetFull() {
					return nil
				}
				if asked++; asked > 3 {
					a := answerTo(q, 3)
					a.At = ptr(int64(7))
					return []*proto.Response{a}
				}
				if asked == 3 {
					go w.cut("a:1")
				}
				return []*proto.Response{}
			}
		})
		for _, r := range c.ReadAll(t.Context(), []Read{{Path: "/a"}, {Path: "/b"}, {Path: "/c"}}) {
			assert.T(t, r.Err == nil && r.Rev == 7, r)
		}
	})
}
