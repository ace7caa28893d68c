package main

import (
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// A revision stays lost however many recoveries follow, and one without a record is not confirmed.
func TestWaitDurableAfterRecoveries(t *testing.T) {
	st, err := store.Restore(store.Config{}, 9e6, 9e6, slices.Values([]store.File{
		{Path: ctl.Backups + "/a", Value: []byte("9000000"), Rev: 9e6},
		{Path: ctl.ID, Value: []byte("C"), Rev: 7e6 + 1},
		{Path: ctl.Name, Value: []byte("local"), Rev: 3e6},
		{Path: ctl.Origin, Value: []byte("B 6000000"), Rev: 7e6 + 2},
		{Path: ctl.Lost, Value: []byte("4000000 5000000\n6000000 7000000"), Rev: 7e6 + 3},
	}))
	assert.Equal(t, nil, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	_, end, err := fakenode.ServeAt(l, server.Config{Store: st})
	assert.Equal(t, nil, err)
	defer end()

	for rev, want := range map[string]struct {
		status int
		says   string
	}{
		"2000000": {4, "has no record"},
		"4000000": {0, "/ctl/backup/a"},
		"4000001": {4, "was lost"},
		"5500000": {0, "/ctl/backup/a"},
		"6000001": {4, "was lost"},
	} {
		var out strings.Builder
		status := run([]string{"-a", l.Addr().String(), "-t", "60", "wait-durable", rev}, nil, &out, &out)
		assert.Equal(t, want.status, status, rev, out.String())
		assert.T(t, strings.Contains(out.String(), want.says), rev, out.String())
	}
}

// The backup of another cluster says nothing about a revision of the first one.
func TestWaitDurableStaysInItsCluster(t *testing.T) {
	c := startTwoClusters(t)
	c.set(c.first, ctl.Backups+"/b", "5")
	var out, errs testcluster.Output
	status := make(chan int, 1)
	go func() {
		status <- run([]string{"-a", c.first + "," + c.second, "-t", "60", "wait-durable", "1000"}, nil, &out, &errs)
	}()

	observer, err := client.Config{Pinned: true}.Dial(t.Context(), c.first) // it opens no stream
	assert.Equal(t, nil, err)
	poll.Until(t, "the command waits at the first cluster", func() bool {
		says, err := observer.Status(t.Context())
		assert.Equal(t, nil, err)
		return says.Streams == 2 // the other one follows the list of nodes
	})
	observer.Close()
	c.replace()
	c.set(c.second, ctl.Backups+"/b", "2000")

	assert.Equal(t, 4, <-status)
	assert.Equal(t, "", out.String())
	assert.T(t, strings.Contains(errs.String(), c.explanation()), errs.String())
}
