package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// Lost is what the dead cluster had beyond what was saved of it, and nothing else.
func TestIsLost(t *testing.T) {
	for _, c := range []struct {
		origin     string
		begun, rev int64
		lost       bool
	}{
		{"ID 500", 1_000_000_507, 499, false},
		{"ID 500", 1_000_000_507, 500, false},
		{"ID 500", 1_000_000_507, 501, true},
		{"ID 500", 1_000_000_507, 40_000_000, true},
		{"ID 500", 1_000_000_507, 1_000_000_500, false}, // the revision of all restored files
		{"ID 500", 1_000_000_507, 1_000_000_508, false},
		{"ID 500", 1_000_000_507, 2_000_000_000, false},
		{"ID 0", 1_000_000_007, 1, true},
		{"", 0, 501, false}, // it was not restored
		{"ID", 1_000_000_507, 501, false},
		{"ID x", 1_000_000_507, 501, false},
	} {
		assert.Equal(t, c.lost, isLost(c.origin, c.begun, c.rev), c)
	}
}

// The error has the status of "too late", and is one line.
func TestLostError(t *testing.T) {
	err := lostError(7)
	assert.T(t, errors.Is(err, client.ErrTooLate))
	assert.Equal(t, 4, exitStatus(err))
	assert.Equal(t, "too late: revision 7 was lost with the cluster that this one was made from", err.Error())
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
	await(t, "the command waits at the first cluster", func() bool {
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
