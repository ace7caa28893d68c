package api

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// The paces of a readerCase.
const (
	stalled = iota
	slow
	fast
)

// readerCase is a reader whose memory is in units.
type readerCase struct {
	user        string
	unread, old int
	pace        int
}

func TestChooseReaders(t *testing.T) {
	type readers = []readerCase
	for name, c := range map[string]struct {
		readers readers
		leaked  int // the watches of user "leaks"
		want    string
	}{
		"enough is free":            {readers{{"a", 50, 0, stalled}}, 0, "[]"},
		"the largest, and no other": {readers{{"a", 10, 0, stalled}, {"a", 30, 0, stalled}, {"a", 20, 0, stalled}}, 0, "[1]"},
		"one that reads stays":      {readers{{"a", 10, 0, stalled}, {"a", 200, 0, fast}}, 0, "[0]"},
		"slow ones finish":          {readers{{"a", 50, 0, slow}, {"a", 45, 0, slow}}, 0, "[]"},
		"but only within the limit": {readers{{"a", 50, 0, slow}, {"a", 55, 0, slow}}, 0, "[1]"},
		"stalled before slow":       {readers{{"a", 95, 0, slow}, {"a", 10, 0, stalled}}, 0, "[1]"},
		"the heaviest user": {
			readers{{"a", 0, 45, stalled}, {"b", 0, 25, stalled}, {"b", 0, 20, stalled}, {"b", 0, 20, stalled}}, 0, "[1]",
		},
		"one backup finishes":         {readers{{"a", 0, 500, fast}, {"b", 1, 0, stalled}}, 0, "[]"},
		"however slow it is":          {readers{{"a", 0, 500, slow}}, 0, "[]"},
		"a stalled old tree does not": {readers{{"a", 0, 500, stalled}, {"b", 1, 0, stalled}}, 0, "[0]"},
		"many old trees": {
			readers{{"a", 0, 50, fast}, {"b", 0, 40, fast}, {"b", 0, 45, fast}, {"c", 1, 0, stalled}}, 0, "[2]",
		},
		"a leak ends no other user's backup": {readers{{"a", 0, 500, fast}}, 87, "[]"},
		"nor its stalled reader":             {readers{{"a", 20, 0, stalled}}, 87, "[]"},
		"the leak's own reader goes first":   {readers{{"a", 0, 30, fast}, {"leaks", 0, 5, fast}}, 87, "[1]"},
		"light users have a limit too":       {readers{{"a", 0, 30, fast}, {"b", 0, 40, fast}}, 87, "[1]"},
		"a heavy user's fast reader":         {readers{{"a", 10, 0, stalled}, {"b", 30, 0, fast}}, 70, "[]"},
	} {
		l := ledgerOf(100)
		assert.Equal(t, nil, l.ReserveWatch(l.holderOf("leaks"), c.leaked*unit))
		var weighed []*weighedReader
		numbers := make(map[*weighedReader]int)
		for i, r := range c.readers {
			w := &weighedReader{account: l.holderOf(r.user).account.Load(), old: int64(r.old * unit)}
			w.Unread, w.IsSlow, w.IsStalled = r.unread*unit, r.pace <= slow, r.pace == stalled
			weighed, numbers[w] = append(weighed, w), i
		}
		var chosen []int
		for _, r := range chooseReaders(weighed, l.Ledger.surveyAccounts(weighed)) {
			chosen = append(chosen, numbers[r])
		}
		assert.Equal(t, c.want, fmt.Sprint(chosen), name)
	}
}

// The readers of both ports count together, and each is disconnected once.
func TestPortsShareTheMemory(t *testing.T) {
	l := ledgerOf(100)
	var ended []string
	reader := func(name string, unread, own int) []Backlog {
		h := l.holderOf("u")
		h.Keep(h, store.Kept{Own: int64(own * unit)})
		return []Backlog{{
			Holder: h, Unread: unread * unit, IsStalled: true, Disconnect: func(error) { ended = append(ended, name) },
		}}
	}
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	l.Ledger.Relieve(HTTP, reader("http", 10, 30), st)
	assert.Equal(t, 0, len(ended))
	for range 2 {
		l.Ledger.Relieve(TCP, reader("tcp", 20, 0), st)
		assert.Equal(t, []string{"http"}, ended)
	}
}

// A reader with a reserved answer is disconnected only if it has stalled, and a read waits for its memory.
func TestStalledReaderMakesRoomForWaitingRead(t *testing.T) {
	for name, c := range map[string]struct {
		held, wanted int    // the units of the reader of user "a", and of the next read
		next         string // the user of the next read
		isStalled    bool
		goes         bool
	}{
		"its own user waits":         {20, 10, "a", true, true},
		"it is only slow":            {20, 10, "a", false, false},
		"there is room":              {20, 5, "a", true, false},
		"another user has its share": {20, 10, "b", true, false},
		"it fills the oversize pool": {60, 60, "b", true, true},
		"a slow one in that pool":    {60, 60, "b", false, false},
		"the other does not need it": {60, 10, "b", true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := ledgerOf(100)
			h := l.holderOf("a")
			turn, err := h.AwaitTurn(t.Context(), c.held*unit)
			assert.Equal(t, nil, err)
			turn.Pause()
			go l.holderOf(c.next).AwaitTurn(t.Context(), c.wanted*unit) // it ends with the test at the latest
			synctest.Wait()

			goes := false
			reader := Backlog{Holder: h, IsSlow: true, IsStalled: c.isStalled, Disconnect: func(error) { goes = true }}
			l.Ledger.Relieve(TCP, []Backlog{reader}, nil)
			assert.Equal(t, c.goes, goes, name)
		})
	}
}
