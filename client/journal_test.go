package client

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// nodeWithJournal makes a node recover from a journal, or from none if the id is empty.
func nodeWithJournal(journal string) func(*fakeMember) {
	return func(a *fakeMember) {
		a.answer = func(q *proto.Request) []*proto.Response {
			if q.GetVerb() != proto.Request_SELF {
				return nil
			}
			r := answerTo(q, 3)
			r.Value = []byte(a.id)
			if q.GetJournal() != "" && journal != "" {
				r.Path = &journal
			}
			return []*proto.Response{r}
		}
	}
}

func TestJournalOfNode(t *testing.T) {
	for used, want := range map[string]string{
		"": "no node can be reached: a:1: the node does not use this journal: it uses none; start it with doozerd -data-dir and the directory of journal ours",
		"theirs": "no node can be reached: a:1: the node does not use this journal: it uses another one, not ours; " +
			"doozerd -data-dir must name the same directory",
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "a:1")
			w.do("a:1", nodeWithJournal(used))
			cfg := w.config()
			cfg.Pinned, cfg.Journal = true, "ours"
			_, err := cfg.Dial(t.Context(), "a:1")
			assert.T(t, errors.Is(err, ErrOtherJournal), err)
			assert.T(t, errors.Is(err, ErrUnreachable), err)
			assert.Equal(t, want, err.Error())
			assert.Equal(t, 0, w.got("a:1", proto.Request_ACCESS))

			w.do("a:1", nodeWithJournal("ours"))
			c, err := cfg.Dial(t.Context(), "a:1")
			assert.Equal(t, nil, err)
			assert.Equal(t, nil, c.Nop(t.Context()))
			c.Close()
		})
	}
}

// The client names its journal on each connection, and clients without one name none.
func TestJournalOnEachConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		w.do("a:1", nodeWithJournal("ours"))
		cfg := w.config()
		cfg.Journal = "ours"
		c := w.client(cfg, "a:1")
		w.cut("a:1")
		assert.Equal(t, nil, c.Nop(t.Context()))
		assert.Equal(t, 2, w.got("a:1", proto.Request_SELF))
		c.Close()

		c = w.client(w.config(), "a:1")
		assert.Equal(t, nil, c.Nop(t.Context()))
		c.Close()
	})
}

// A report is sent once, and not answered.
func TestReportSaved(t *testing.T) {
	c, node := pipeClient(t)
	c.ReportSaved(7, "C1")
	q := node.expect(proto.Request_SAVED)
	assert.Equal(t, int64(7), q.GetRev())
	assert.Equal(t, "C1", string(q.GetValue()))
	assert.Equal(t, 0, c.conns.Current().Inspect().OpenRequests)
}
