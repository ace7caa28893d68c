package client

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/intake"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// TestSearch reads a directory in pages, while it changes.
func TestSearch(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := startNode(t, steadyConfig()).pinnedClient(t)
		ctx := shortContext(t)
		tx := new(Txn)
		for i := range 100 {
			tx.Set(fmt.Sprintf("/k/%02d", i), Missing, []byte("v"))
		}
		rev, err := c.Commit(ctx, tx)
		assert.Equal(t, nil, err)

		s := Search{Glob: "/k/*", From: "10", To: "60", Limit: 20, Count: true}
		var got []string
		for more := true; more; s.After = got[len(got)-1] {
			p, err := c.Search(ctx, s, At(rev))
			assert.Equal(t, nil, err)
			assert.Equal(t, []int{50, int(rev)}, []int{p.Count, int(p.Rev)})
			more = p.More
			for _, f := range p.Files {
				assert.T(t, string(f.Value) == "v" && f.Rev == rev && f.Created == rev, f)
				got = append(got, f.Path)
			}
			assert.Equal(t, nil, c.Del(ctx, got[len(got)-1], Clobber))
		}
		assert.T(t, len(got) == 50 && got[0] == "/k/10" && got[49] == "/k/59", got)

		p, err := c.Search(ctx, Search{Glob: "/k/*", To: "60", Count: true, NoFiles: true})
		assert.T(t, err == nil && p.Count == 57 && len(p.Files) == 0 && p.Rev > rev, p, err)
		p, err = c.Search(ctx, Search{Glob: "/k/**", From: "59", NoValues: true})
		assert.T(t, err == nil && len(p.Files) == 40 && len(p.Files[0].Value) == 0 && !p.More, p.Count, err)
		p, err = c.Search(ctx, Search{Glob: "/k/*", Limit: 1<<32 + 1})
		assert.T(t, err == nil && len(p.Files) == 97 && !p.More, p, err)
		_, err = c.Search(ctx, Search{Glob: "/k/*", From: "a/b"})
		assert.T(t, errors.Is(err, ErrBadPath), err)

		f, at, err := c.GetFile(ctx, "/k/99")
		assert.T(t, err == nil && string(f.Value) == "v" && f.Writes == 1 && f.Created == rev && at == p.State,
			f, at, err)
		f, at, err = c.GetFile(ctx, "/k/none", At(rev))
		assert.T(t, err == nil && f.Rev == Missing && at.Rev == rev, f, at, err)
		_, _, err = c.GetFile(ctx, "/k", At(-1))
		first, ok := FirstKept(err)
		assert.T(t, errors.Is(err, ErrTooLate) && ok && first > 0 && first < rev, first, err)
		_, err = c.Set(ctx, "/k/98", Missing, nil)
		_, ok = FirstKept(err)
		failed, known := FailedAt(err)
		assert.T(t, errors.Is(err, ErrRevMismatch) && !ok && known && failed > p.Rev, failed, err)
		_, _, err = c.GetFile(ctx, "/k")
		assert.T(t, errors.Is(err, ErrIsDir), err)
	})
}

// TestSearchContinues loses the connection before each answer. Another node continues at the same
// revision.
func TestSearchContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		c := w.client(w.config(), "a:1")
		files := []string{"/k/a", "/k/b", "/k/c"}
		for sent := range 5 {
			w.do("a:1", func(a *fakeMember) { a.answer = servePage(t, w, files, sent) })
			p, err := c.Search(t.Context(), Search{Glob: "/k/*", Limit: 2, Count: true})
			assert.Equal(t, nil, err)
			assert.T(t, len(p.Files) == 2 && p.Files[1].Path == "/k/b" && p.More && p.Count == 3 && p.Rev == 7, sent, p)
		}
		c.Close()
	})
}

// servePage answers a search at revision 7. After the first responses, it cuts the connection once.
func servePage(t *testing.T, w *fakeCluster, files []string, cutAfter int) func(*proto.Request) []*proto.Response {
	return func(q *proto.Request) []*proto.Response {
		if q.GetVerb() != proto.Request_WALK || q.GetPath() != "/k/*" { // the client also walks the list of nodes
			return nil
		}
		head := answerTo(q, 1)
		head.Rev, head.Len = ptr(int64(7)), ptr(int32(len(files)))
		out, end := []*proto.Response{head}, answerTo(q, 3)
		for _, path := range files {
			switch {
			case path <= q.GetPage().GetAfter():
			case len(out) > int(q.GetLimit()):
				end = answerTo(q, 3+16)
			default:
				out = append(out, eventFor(q, 5, path, "", 1))
			}
		}

		out = append(out, end)
		if cutAfter >= 0 && cutAfter < len(out) {
			out, cutAfter = out[:cutAfter], -1
			go func() {
				synctest.Wait()
				w.cut("a:1")
			}()
		} else if cutAfter < 0 && len(out) < 4 {
			assert.Equal(t, int64(7), q.GetRev())
		}
		return out
	}
}

// countingLimit refuses more than so many files.
type countingLimit struct{ most, files, bytes int }

var errLimit = errors.New("too many files")

func (l *countingLimit) NewMeter() intake.Meter {
	return func(files, bytes int) error {
		if l.files, l.bytes = l.files+files, l.bytes+bytes; l.files > l.most {
			return errLimit
		}
		return nil
	}
}

// A search charges each file once, and fails instead of returning a part of its result.
func TestSearchObeysIntakeLimit(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c, ctx := startNode(t, steadyConfig()).pinnedClient(t), shortContext(t)
		value := make([]byte, 1000)
		_, err := c.Commit(ctx, new(Txn).Set("/d/a", Clobber, value).Set("/d/b", Clobber, value).Set("/d/c", Clobber, value))
		assert.Equal(t, nil, err)
		for _, counts := range []bool{false, true} {
			search, limit := Search{Glob: "/d/*", Count: counts}, &countingLimit{most: 3}
			page, err := c.Search(intake.With(ctx, limit), search)
			assert.T(t, err == nil && len(page.Files) == 3 && limit.files == 3 && limit.bytes/1000 == 3, err, limit)
			_, err = c.Search(intake.With(ctx, &countingLimit{most: 2}), search)
			assert.T(t, errors.Is(err, errLimit), err)
		}
	})
}
