package server

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// longSearches are searches among the hidden files of withLongSearches.
func longSearches() map[string]*ask {
	return map[string]*ask{
		"a walk":        a(walk).path("/**").limit(5),
		"a count":       a(walk).path("/**").page("", "", "", proto.Page_COUNT),
		"one match":     a(walk).path("/**").offset(3),
		"a directory":   a(getdir).path("/hidden"),
		"a single name": a(getdir).path("/hidden").offset(1),
		"a size":        a(stat).path("/hidden"),
	}
}

// withHiddenFiles returns servers whose user sees one file among many.
func withHiddenFiles(t *testing.T) *twins {
	w := newTwins(t)
	w.setRules("read /**/shown")
	for range 40 { // enough for a rest
		var steps []store.Step
		for range proto.MaxStepsOfFormat0 {
			steps = append(steps, store.Step{
				Kind: store.Set,
				Path: fmt.Sprintf("/hidden/%d/%d", len(w.log), len(steps)),
				Rev:  store.Clobber,
			})
		}
		w.commit(steps)
	}

	w.commit([]store.Step{{Kind: store.Set, Path: "/hidden/last/shown", Rev: store.Clobber}})
	return w
}

// withLongSearches is like withHiddenFiles, but each of longSearches would last for an hour.
func withLongSearches(t *testing.T) *twins {
	w := withHiddenFiles(t)
	who, ok := w.all.node.Users().Login("u", []byte(plainSecret))
	assert.T(t, ok)
	rightstest.Owe(t, who, time.Hour)
	return w
}

// A search among hidden files ends when its client leaves, or cancels it.
func TestSearchEndsWithItsRequest(t *testing.T) {
	w := withLongSearches(t)
	idle := func() bool { return w.busyWorkers() == 0 }
	for name, search := range longSearches() {
		w.user.send(search.tag(1))
		poll.Until(t, name+" begins", func() bool { return !idle() })
		w.user.send(a(cancel).tag(2).otherTag(1))
		w.user.expect("tag 2 flags 3")
		poll.Until(t, name+" was cancelled", idle)
	}

	w.user.send(a(self).tag(3))
	w.user.expect(`tag 3 flags 3 value "0123456789abcdef"`) // and nothing of the searches
	w.user.send(a(walk).path("/**").limit(5))
	poll.Until(t, "the last one begins", func() bool { return !idle() })
	w.user.in.Close()
	poll.Until(t, "the client has left", func() bool { return len(w.all.conns()) == 0 })
}

// A client that has closed its sending half gets the responses to all its searches among hidden files.
func TestHalfClosedSearches(t *testing.T) {
	w := withHiddenFiles(t)
	for name, search := range longSearches() {
		const requests = 5
		c := w.dialUser()
		for tag := range int32(requests) {
			c.send(search.tag(tag))
		}
		c.closeWrite()
		for ended := 0; ended < requests; {
			r := c.recv()
			assert.T(t, r.ErrCode == nil || r.GetErrCode() == proto.Response_RANGE, name, r)
			if r.ErrCode != nil || r.GetFlags()&done != 0 || name == "one match" {
				ended++
			}
		}
		c.expectEnd()
	}
}

// Searches that end before they rest count for the user's next search. Time is of no importance
// here, since all rests last for an hour.
func TestSearchesWithoutRestsCount(t *testing.T) {
	runOnce(t)
	ended, end := context.WithCancel(t.Context())
	end()
	for name, search := range map[string]func(dir string) *ask{
		"a walk":         func(dir string) *ask { return a(walk).path(dir + "/*") },
		"a count":        func(dir string) *ask { return a(walk).path(dir+"/*").page("", "", "", proto.Page_COUNT) },
		"one match":      func(dir string) *ask { return a(walk).path(dir + "/*").offset(0) },
		"a directory":    func(dir string) *ask { return a(getdir).path(dir) },
		"a missing file": func(dir string) *ask { return a(get).path(dir) },
	} {
		w, searches := withLongSearches(t), 0
		for ; w.pace().Begin(ended); searches++ {
			w.user.send(search(fmt.Sprintf("/hidden/%d", 1+searches)))
			w.user.recv()
			poll.Until(t, name+" has ended", func() bool { return w.busyWorkers() == 0 })
		}
		assert.Equal(t, rights.SearchPart/proto.MaxStepsOfFormat0, searches, name)
	}

	w := withLongSearches(t)
	poll.Until(t, "a cancelled walk counts", func() bool { // A walk can be cancelled before its first file.
		w.user.send(a(walk).path("/**").tag(1))
		poll.Until(t, "the walk begins", func() bool { return w.busyWorkers() > 0 })
		w.user.send(a(cancel).tag(2).otherTag(1))
		w.user.expect("tag 2 flags 3")
		poll.Until(t, "the walk was cancelled", func() bool { return w.busyWorkers() == 0 })
		return !w.pace().Begin(ended)
	})
}

// pace returns the pace of the user's searches.
func (w *twins) pace() *rights.Pace {
	who, ok := w.all.node.Users().Login("u", []byte(plainSecret))
	assert.T(w.t, ok)
	return who.User().Pace()
}

// busyWorkers counts the workers of the first server that have a read.
func (w *twins) busyWorkers() (n int) {
	for c := range w.all.conns() {
		c.mu.Lock()
		for _, q := range []jobQueue{c.cheapJobs, c.expensiveJobs} {
			n += q.workers - len(q.waiting)
		}
		c.mu.Unlock()
	}
	return n
}
