package main

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/testnode"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
)

// readerFunc is an input that a function returns.
type readerFunc func() string

func (f readerFunc) Read(p []byte) (int, error) { return copy(p, f()), io.EOF }

// twoClusters are clusters of one node each. The second one begins when the first one ends.
type twoClusters struct {
	t             *testing.T
	first, second string // addresses
	replace       func() // ends the first cluster, and begins the second one
}

func startTwoClusters(t *testing.T) *twoClusters {
	_, first, end, err := testnode.Serve()
	assert.Equal(t, nil, err)
	l, err := net.Listen("tcp", "127.0.0.1:0") // clients choose the first cluster, because nothing answers here yet
	assert.Equal(t, nil, err)
	c := &twoClusters{t: t, first: first, second: l.Addr().String()}
	c.set(first, ctl.ID, "A")
	c.replace = func() {
		end()
		_, end, err := testnode.ServeOn(l, "B")
		assert.Equal(t, nil, err)
		t.Cleanup(end)
	}
	return c
}

// set writes a file.
func (c *twoClusters) set(addr, path, value string) {
	cl, err := client.Dial(c.t.Context(), addr)
	assert.Equal(c.t, nil, err)
	defer cl.Close()
	_, err = cl.Set(c.t.Context(), path, client.Clobber, []byte(value))
	assert.Equal(c.t, nil, err)
}

// explanation returns the message of a command that has found the second cluster.
func (c *twoClusters) explanation() string {
	return fmt.Sprintf("%s belongs to another cluster than %s: the address list names nodes of two clusters, or a new cluster has replaced the first one",
		c.second, c.first)
}

// A command that began with one cluster writes nothing to another one, even if the address list
// names nodes of both.
//
// Promise: writes-stay-in-their-cluster
func TestWriteStaysInItsCluster(t *testing.T) {
	c := startTwoClusters(t)
	var errs strings.Builder
	inv := newPatientInvocation(nil, io.Discard, &errs)
	reading, input, ended := make(chan struct{}), make(chan string), make(chan int, 1)
	defer close(input)
	inv.In = readerFunc(func() string {
		close(reading)
		return <-input
	})
	go func() {
		status, _ := runArgs(inv, []string{"-a", c.first + "," + c.second, "set", "/x", "-1"})
		ended <- status
	}()
	select {
	case <-reading:
	case status := <-ended:
		t.Fatalf("doozer ended with status %d before it read the value: %s", status, &errs)
	}

	c.replace()
	poll.Until(t, "the client has moved to the second cluster", func() bool { return inv.Client.Addr() == c.second })
	input <- "late"
	assert.Equal(t, 5, <-ended)
	assert.Equal(t, "doozer: set /x: "+c.explanation()+"\n", errs.String())
	assert.Equal(t, 22, run([]string{"-a", c.second, "get", "/x"}, nil, io.Discard, io.Discard))
}
