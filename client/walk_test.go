package client

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/proto"
)

// serveHistory makes a node be at revision rev, with a history that starts at from. A walk returns
// the files, and stalls before the file with index stall unless that is negative.
func serveHistory(from, rev int64, files []string, stall int) func(*fakeMember) {
	return func(a *fakeMember) {
		a.answer = func(q *proto.Request) []*proto.Response {
			switch {
			case q.GetVerb() == proto.Request_REV:
				r := answerTo(q, 3)
				r.Rev = &rev
				return []*proto.Response{r}
			case q.GetVerb() != proto.Request_WALK || q.GetPath() != "/**":
				return nil
			case q.GetRev() < from:
				return []*proto.Response{refusalOf(q, proto.Response_TOO_LATE, "")}
			}

			out := []*proto.Response{}
			for i := int(q.GetOffset()); i < len(files) && i != stall; i++ {
				out = append(out, eventFor(q, 5, files[i], "", 1))
			}

			if stall < 0 {
				out = append(out, answerTo(q, 2))
			}
			return out
		}
	}
}

// walkFiles walks, and calls each before the files of each number, and at the end.
func walkFiles(t *testing.T, c *Client, each func(n int), opts ...ReadOption) (files []string, err error) {
	for f, err := range c.Walk(t.Context(), "/**", opts...) {
		if err != nil {
			return files, err
		}
		files = append(files, f.Path)
		each(len(files))
	}
	return files, nil
}

// The revision that a walk chose at one node may be too old for the next one. Before the first
// file, the walk chooses another revision.
func TestWalkChoosesAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		files := []string{"/a", "/b", "/c"}
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		c.conns.SetNodeAddr("b", "b:1")
		w.do("a:1", serveHistory(1, 5, files, 0))
		w.do("b:1", serveHistory(1000, 1005, files, -1))
		go func() {
			synctest.Wait()
			w.cut("a:1")
		}()

		got, err := walkFiles(t, c, func(int) {})
		assert.Equal(t, nil, err)
		assert.Equal(t, files, got)
		waitForAddr(t, c, "b:1")
		c.Close()
	})
}

// A walk that brought files already ends with ErrTooLate there.
func TestWalkTooLateAmidst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		files := []string{"/a", "/b", "/c"}
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		c.conns.SetNodeAddr("b", "b:1")
		w.do("a:1", serveHistory(1, 5, files, 2))
		w.do("b:1", serveHistory(1000, 1005, files, -1))
		got, err := walkFiles(t, c, func(n int) {
			if n == 2 {
				w.do("a:1", func(a *fakeMember) { a.refuse = true })
				w.cut("a:1")
			}
		})
		assert.T(t, errors.Is(err, ErrTooLate), err)
		assert.Equal(t, files[:2], got)
		c.Close()
	})
}

// A revision that the caller chose is never replaced, and a walk does not try without limit.
func TestWalkTooLateForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		w.do("a:1", serveHistory(1000, 1005, []string{"/a"}, -1))
		_, err := walkFiles(t, c, func(int) {}, At(5))
		assert.T(t, errors.Is(err, ErrTooLate), err)
		w.do("a:1", serveHistory(1000, 5, nil, -1)) // it forgets too soon
		synctest.Wait()
		walks := w.got("a:1", proto.Request_WALK)
		_, err = walkFiles(t, c, func(int) {})
		assert.T(t, errors.Is(err, ErrTooLate), err)
		assert.Equal(t, conn.MaxRefusals, w.got("a:1", proto.Request_WALK)-walks)
		c.Close()
	})
}
