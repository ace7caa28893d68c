package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// shownChange is a change as the page gets it.
type shownChange struct {
	Rev            int64
	Text, Time, By string
	Del            bool
}

// changesOn returns the history of a file that the page at an address shows, once it has so many
// changes.
func changesOn(t *testing.T, page, path string, count int) []shownChange {
	t.Helper()
	var log struct{ Changes []shownChange }
	poll.UntilNil(t, "the page has the history of "+path, func() error {
		body, err := fetch("http://" + page + "/v1/changes?glob=" + path)
		if err == nil {
			log.Changes = nil
			err = json.Unmarshal([]byte(body), &log)
		}
		if err == nil && len(log.Changes) != count {
			err = fmt.Errorf("it shows %s", body)
		}
		return err
	})
	return log.Changes
}

// Promise: history-survives-restart
func TestPageKeepsTheHistory(t *testing.T) {
	t.Parallel()
	h := startHosts(t, 3)
	id := h.clusterID(t)
	pages := make([]string, 3)
	restartAll := func() {
		for i := range pages {
			var err error
			pages[i], err = testcluster.FreeAddr()
			assert.Equal(t, nil, err)
			h.restart(i, h.env, "-w", pages[i])
			h.awaitMember(i)
		}
	}
	restartAll() // from now on the nodes have pages

	h.writeToDisks(t, "/file", "before") // so all journals have begun
	set(t, h.c, "/config", client.Missing, "one")
	assert.Equal(t, nil, h.c.Del(timed(t), "/config", client.Clobber))
	h.writeToDisks(t, "/config", "two")
	want := changesOn(t, pages[0], "/config", 3)
	assert.T(t, !slices.ContainsFunc(want, func(c shownChange) bool { return c.By == "" || c.Time == "" }), want)

	restartAll()
	for _, page := range pages {
		assert.Equal(t, want, changesOn(t, page, "/config", 3))
	}

	h.cutPower(0, 1, 2)
	for i, page := range pages {
		h.start(i, "-w", page)
	}
	h.continues(t, id)
	for _, page := range pages {
		assert.Equal(t, want, changesOn(t, page, "/config", 3))
	}
}
