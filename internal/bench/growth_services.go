package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// This file has the operations of the table "growth" on services, claims of jobs and sessions.

var instanceFile = numbered("/services/web/i%d")

func startDiscovery(n *growthNode, instances int) (operation, error) {
	return func(int) error {
		d, err := n.Discover(n.ctx, "web")
		if err != nil {
			return err
		}
		defer d.Close()
		return expect(len(d.Active()), instances, nil)
	}, n.write(instances, instanceFile)
}

// followDiscovery changes one instance, and waits for the new list.
func followDiscovery(n *growthNode, instances int) (operation, error) {
	if err := n.write(instances, instanceFile); err != nil {
		return nil, err
	}
	d, err := n.Discover(n.ctx, "web")
	if err != nil {
		return nil, err
	}
	n.clients = append(n.clients, closerFunc(d.Close))
	return func(i int) error {
		rev, err := n.Set(n.ctx, instanceFile(0), client.Clobber, fmt.Appendf(nil, "10.0.0.1:%d", 1+i))
		if err != nil {
			return err
		}
		for list, err := range d.Updates(n.ctx) {
			if err != nil || list[0].Rev == rev {
				return err
			}
		}
		return errors.New("the discovery has ended")
	}, nil
}

// closerFunc makes a function an io.Closer.
type closerFunc func()

// Close calls f.
func (f closerFunc) Close() error {
	f()
	return nil
}

func pickInstance(n *growthNode, instances int) (operation, error) {
	if err := n.write(instances, instanceFile); err != nil {
		return nil, err
	}
	d, err := n.Discover(n.ctx, "web")
	if err != nil {
		return nil, err
	}
	n.clients = append(n.clients, closerFunc(d.Close))
	return func(int) error {
		in, err := d.Pick()
		return expect(in.Port, 80, err)
	}, nil
}

// drainInstance drains the host of one instance with the command, and puts it back.
func drainInstance(n *growthNode, instances int) (operation, error) {
	r, err := n.Register(n.ctx, "web", "own", []byte("10.255.0.1:80"))
	if err != nil {
		return nil, err
	}
	// It has to be closed before its client. An error does not matter, since the node ends too.
	n.clients = append([]io.Closer{closerFunc(func() { _ = r.Close(n.ctx) })}, n.clients...)
	return func(int) error {
		_, err := n.runTool("doozer", "-a", n.node.Addr, "drain", "-host", "10.255.0.1")
		if err == nil {
			_, err = n.runTool("doozer", "-a", n.node.Addr, "undrain", "-host", "10.255.0.1")
		}
		return err
	}, n.write(instances, instanceFile)
}

// createAfterRevision takes the slowest path of a compare-and-set: the file is missing, so the client has to
// ask whether it was deleted after the revision.
func createAfterRevision(n *growthNode, changes int) (operation, error) {
	rev, err := n.Rev(n.ctx)
	return func(i int) error {
		_, err := n.Set(n.ctx, dirFile(i), rev, nil)
		return err
	}, errors.Join(err, n.changeOthers(changes))
}

func endLeakedSessions(n *growthNode, sessions int) (operation, error) {
	secret, err := n.runTool("doozer", "-a", n.node.Addr, "user", "add", "jobs", "write", "/jobs/**")
	if err != nil {
		return nil, err
	}
	if _, err := n.Set(n.ctx, ctl.Lease, client.Clobber, []byte("1h")); err != nil { // so that the command ends them all
		return nil, err
	}
	jobs, err := n.dialNode(strings.TrimSpace(string(secret)))
	n.reset = func() error {
		session := ctl.Session{Deadline: time.Now().Add(time.Hour), Label: "import"}
		return commitAll(n.ctx, jobs, sessions, func(t *client.Txn, i int) {
			t.Set(fmt.Sprintf("%s/r%d-%d", ctl.Sessions, n.calls, scattered(i, sessions)), client.Missing, session.Text())
		})
	}
	return func(int) error {
		out, err := n.runTool("doozer", "-a", n.node.Addr, "end-sessions", "-f", "jobs")
		return expect(bytes.Contains(out, fmt.Appendf(nil, "ended %d sessions", sessions)), true, err)
	}, err
}
