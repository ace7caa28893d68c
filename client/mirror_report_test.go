package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/proto"
)

// askingNode is a scripted node with the one file /m/v. It records the watches of /m/** and their reports.
type askingNode struct {
	t     *testing.T
	world *fakeCluster

	// These fields are guarded by world.mu.
	rev     int64
	value   string
	watches []*proto.Request
	reports []string // the reports since the last call of expect
	number  int64    // the number of the latest report
	since   time.Duration
}

func newAskingNode(t *testing.T, rev int64, value string) *askingNode {
	n := &askingNode{t: t, world: newWorld(t, "a:1"), rev: rev, value: value}
	n.world.do("a:1", func(a *fakeMember) { a.answer = n.answer })
	t.Cleanup(n.world.serving.Wait)
	return n
}

func (n *askingNode) client(cfg Config) *Client {
	cfg.DialContext, cfg.Log = n.world.dial, slog.New(slog.DiscardHandler)
	c, err := cfg.Open("a:1")
	assert.Equal(n.t, nil, err)
	n.t.Cleanup(func() { c.Close() })
	return c
}

func (n *askingNode) answer(q *proto.Request) []*proto.Response {
	switch verb := q.GetVerb(); {
	case verb == proto.Request_REV:
		r := answerTo(q, 3)
		r.Rev = new(n.rev)
		return []*proto.Response{r}
	case verb == proto.Request_REPORT:
		var r proto.MirrorReport
		if err := r.UnmarshalVT(q.Value); err != nil || r.Number <= n.number || q.GetOtherTag() != n.latestWatch().GetTag() {
			n.t.Errorf("the report %v for the tag %d follows number %d: %v", &r, q.GetOtherTag(), n.number, err)
		}
		n.number, n.since = r.Number, time.Duration(r.SinceMs)*time.Millisecond
		n.reports = append(n.reports, strings.TrimSpace(fmt.Sprintf("checked %d runs %d %s", r.Checked, r.Rev, r.Rejection)))
		return []*proto.Response{}
	case q.GetPath() != "/m/**":
	case verb == proto.Request_WALK:
		return []*proto.Response{eventFor(q, 5, "/m/v", n.value, 2), answerTo(q, 2)}
	case verb == proto.Request_WATCH, verb == proto.Request_WAIT:
		n.watches = append(n.watches, q)
	}
	return nil
}

func (n *askingNode) latestWatch() *proto.Request { return n.watches[len(n.watches)-1] }

// send writes some responses to the latest watch at once, and waits until the client is idle.
func (n *askingNode) send(responses ...func(watch *proto.Request) *proto.Response) {
	synctest.Wait()
	var rs []*proto.Response
	p := &fakeNode{t: n.t}
	n.world.do("a:1", func(a *fakeMember) {
		p.nc = a.conns[len(a.conns)-1]
		for _, response := range responses {
			rs = append(rs, response(n.latestWatch()))
		}
	})
	p.send(rs...)
	synctest.Wait()
}

func changeAt(rev int64, value string) func(*proto.Request) *proto.Response {
	return func(q *proto.Request) *proto.Response { return eventFor(q, 5, "/m/v", value, rev) }
}

func askAt(rev int64) func(*proto.Request) *proto.Response {
	return func(q *proto.Request) *proto.Response {
		r := answerTo(q, int32(proto.Response_VALID|proto.Response_ASK))
		r.Rev = &rev
		return r
	}
}

// expect checks the reports that arrive until some time has passed.
func (n *askingNode) expect(within time.Duration, want ...string) {
	n.t.Helper()
	time.Sleep(within)
	synctest.Wait()
	var got []string
	n.world.do("a:1", func(*fakeMember) { got, n.reports = n.reports, nil })
	assert.Equal(n.t, want, got)
}

// refuseBad rejects a value that begins with "bad".
func refuseBad(_ context.Context, v *View) (string, error) {
	f, _ := v.Get("/m/v")
	if strings.HasPrefix(string(f.Value), "bad") {
		return "", errors.New(string(f.Value))
	}
	return string(f.Value), nil
}

func TestMirrorConfirmsOnlyWhenAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newAskingNode(t, 5, "one")
		m := startMirror(t, n.client(Config{}), "/m/**")
		n.send(changeAt(6, "two"))
		n.expect(time.Hour)

		before, changed, _ := m.latestState()
		n.send(askAt(9))
		n.expect(0, "checked 9 runs 6")
		assert.Equal(t, time.Hour, n.since)
		after, stillChanged, _ := m.latestState()
		assert.T(t, before == after && changed == stillChanged, "the ask has woken the mirror's readers")

		n.send(changeAt(10, "three"), askAt(11))
		n.expect(0, "checked 11 runs 10")
		n.expect(time.Hour)
	})
}

func TestWatchesNameTheirProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newAskingNode(t, 5, "one")
		c, named := n.client(Config{SessionLabel: "other"}), n.client(Config{Program: "shop"})
		w, err := c.Watch(t.Context(), "/m/**", 6)
		assert.Equal(t, nil, err)
		defer w.Close()
		go c.Wait(t.Context(), "/m/**", 6)
		synctest.Wait()
		internal, err := c.newMirror(t.Context(), "/m/**", isTooLate)
		assert.Equal(t, nil, err)
		defer internal.Close()
		synctest.Wait()
		startMirror(t, named, "/m/**")
		startMirror(t, named, "/m/**")

		n.world.do("a:1", func(*fakeMember) {
			assert.Equal(t, 5, len(n.watches))
			for _, q := range n.watches[:3] {
				assert.T(t, q.GetProgram() == ProcessLabel(os.Args[0]) && q.Mirror == nil, q)
			}
			a, b := n.watches[3], n.watches[4]
			assert.Equal(t, ProcessLabel("shop"), a.GetProgram())
			assert.T(t, a.GetMirror() != b.GetMirror() && len(a.GetMirror()) <= proto.MaxMirrorID, a, b)
		})
	})
}

func TestMirrorReportsRejectionsUnasked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newAskingNode(t, 5, "one")
		_, err := NewCheckedMirror(t.Context(), n.client(Config{}), "/m/**", refuseBad)
		assert.Equal(t, nil, err)
		n.send(changeAt(6, "bad1"))
		n.expect(0, "checked 6 runs 5 bad1")
		n.send(changeAt(7, "bad2"))
		n.send(changeAt(8, "bad3"))
		n.expect(time.Second - 1)
		n.expect(time.Hour, "checked 8 runs 5 bad3")
		assert.Equal(t, time.Second, n.since)

		n.world.cut("a:1")
		n.expect(time.Minute, "checked 8 runs 5 bad3")
		n.world.do("a:1", func(*fakeMember) { assert.Equal(t, n.watches[0].GetMirror(), n.watches[1].GetMirror()) })
		n.world.upgrade("a:1", false)
		n.expect(time.Minute)
		n.world.upgrade("a:1", true)
		n.expect(time.Minute, "checked 8 runs 5 bad3")

		n.send(changeAt(9, "bad4"))
		n.send(changeAt(10, "two"))
		n.expect(0, "checked 9 runs 5 bad4", "checked 10 runs 10")
		n.send(changeAt(11, "bad5"))
		n.send(changeAt(12, "three"))
		n.expect(time.Hour)
	})
}

func TestMirrorAnswersDuringItsCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newAskingNode(t, 5, "one")
		slowly := func(ctx context.Context, v *View) (string, error) {
			time.Sleep(time.Minute)
			return refuseBad(ctx, v)
		}
		_, err := NewCheckedMirror(t.Context(), n.client(Config{}), "/m/**", slowly)
		assert.Equal(t, nil, err)
		n.send(changeAt(6, "two"), askAt(7))
		n.expect(100*time.Millisecond, "checked 5 runs 5")
		n.expect(time.Hour, "checked 7 runs 6")
	})
}

func TestManualMirrorWaitsForTheProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newAskingNode(t, 5, "one")
		m, err := NewCheckedMirror(t.Context(), n.client(Config{ManualConfirm: true}), "/m/**", refuseBad)
		assert.Equal(t, nil, err)
		n.send(askAt(5))
		n.expect(time.Hour, "checked 0 runs 0")
		m.View().Confirm()
		n.expect(time.Hour, "checked 5 runs 5")

		n.send(changeAt(6, "two"))
		second := m.View()
		n.send(changeAt(7, "three"))
		m.View().Reject(errors.New("no reload"))
		n.expect(time.Hour, "checked 7 runs 5 no reload")
		second.Confirm()
		n.expect(time.Hour, "checked 7 runs 6 no reload")
		m.View().Confirm()
		n.expect(time.Hour, "checked 7 runs 7")

		// The check's rejection stands until the program runs newer files.
		n.send(changeAt(8, "bad"))
		n.send(changeAt(9, "four"))
		n.expect(time.Hour, "checked 8 runs 7 bad")

		// The revisions of an earlier read prove nothing about a later one.
		m.View().Confirm()
		n.expect(0, "checked 9 runs 9")
		n.world.do("a:1", func(*fakeMember) { n.rev = 20 })
		n.send(func(q *proto.Request) *proto.Response { return refusalOf(q, proto.Response_TOO_LATE, "") })
		n.expect(time.Minute)
		n.send(askAt(21))
		n.expect(time.Minute, "checked 0 runs 0")
		m.View().Confirm()
		n.expect(0, "checked 21 runs 20")
	})
}

func TestSavedCopyIsReported(t *testing.T) {
	for _, c := range []struct {
		name, value string
		rev         int64
		want        string
	}{
		{"the copy is current", "one", 5, "runs 5"},
		{"the files are invalid", "bad", 8, "runs 5 bad"},
		{"the files of another cluster are invalid", "bad", 3, "runs 0 bad"},
	} {
		t.Run(c.name, func(t *testing.T) {
			saved := SavedCopy{File: filepath.Join(t.TempDir(), "copy")}
			synctest.Test(t, func(t *testing.T) {
				first := newAskingNode(t, 5, "one")
				startMirror(t, first.client(Config{}).WithCopy(saved), "/m/**").Close()

				n := newAskingNode(t, c.rev, c.value)
				n.world.do("a:1", func(a *fakeMember) { a.refuse = true })
				m, err := NewCheckedMirror(t.Context(), n.client(Config{ManualConfirm: true}).WithCopy(saved), "/m/**", refuseBad)
				assert.Equal(t, nil, err)
				m.View().Confirm()
				n.world.do("a:1", func(a *fakeMember) { a.refuse = false })
				time.Sleep(time.Minute)
				n.world.do("a:1", func(*fakeMember) { n.reports = nil })
				for _, rev := range []int64{c.rev, 20} {
					n.send(askAt(rev))
					n.expect(0, fmt.Sprint("checked ", rev, " ", c.want))
				}
			})
		})
	}
}

func TestFollowReportsWhatItsLoopHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newAskingNode(t, 5, "1")
		c, resume := n.client(Config{}), make(chan struct{})
		defer close(resume)
		go func() {
			for range Follow(t.Context(), c, "/m", struct{ V int }{}) {
				<-resume
			}
		}()
		n.send(changeAt(6, "2"), askAt(6))
		n.expect(time.Hour, "checked 5 runs 5")
		resume <- struct{}{}
		n.expect(0, "checked 6 runs 6")

		resume <- struct{}{}
		n.send(changeAt(7, "100%"))
		n.world.do("a:1", func(*fakeMember) {
			require.Contains(t, strings.Join(n.reports, "\n"), "checked 7 runs 6 load /m: ")
		})
	})
}

func TestRejectionText(t *testing.T) {
	assert.Equal(t, "", rejectionText(nil))
	for _, why := range []error{
		errors.New(""), errors.New("\xff"), errors.New("a" + strings.Repeat("ä", 1000)), (*RejectedError)(nil),
	} {
		text := rejectionText(why)
		assert.T(t, text != "" && len(text) <= proto.MaxRejection && utf8.ValidString(text), text)
	}
}
