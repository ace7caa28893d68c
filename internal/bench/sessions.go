package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// Many sessions are divided over some connections: each has at most 1,024 streams.
const (
	sessionCount  = 10_000
	sessionConns  = 12
	renewalPeriod = proto.DefaultLease / 3
)

// withSessions calls measure while sessions with a file each are renewed. The nodes receive what
// the Go client sends. That client itself would take most of a small machine.
func (s *system) withSessions(ctx context.Context, measure func() error) error {
	for first := range sessionConns {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", s.addrs[first%len(s.addrs)])
		if err != nil {
			return err
		}
		defer c.Close()
		go io.Copy(io.Discard, c) // checkSessions notices what fails
		go renewSessions(c, first)
	}

	if err := pauseFor(ctx, 2*renewalPeriod); err != nil {
		return err
	}
	return errors.Join(measure(), s.checkSessions(ctx))
}

// renewSessions creates the sessions of a connection, and renews them at an even pace until the
// connection ends.
func renewSessions(c net.Conn, first int) {
	const each = (sessionCount + sessionConns - 1) / sessionConns
	begun, tag := time.Now(), int32(0)
	for i := 0; ; i++ {
		time.Sleep(time.Until(begun.Add(time.Duration(i) * renewalPeriod / each)))
		var out []byte
		for _, q := range sessionRequests(fmt.Sprint(first, "-", i%each), i < each) {
			tag++
			q.Tag = &tag
			out = proto.AppendFrame(out, q)
		}
		if _, err := c.Write(out); err != nil {
			return
		}
	}
}

// sessionRequests returns the requests that renew a session, or that create it, write its file and
// watch for its end.
func sessionRequests(name string, create bool) []*proto.Request {
	file, rev := ctl.Sessions+"/"+name, int64(client.Clobber)
	required := file
	if create {
		required, rev = ctl.Ended+"/"+name, client.Missing
	}

	session := ctl.Session{Deadline: time.Now().Add(proto.DefaultLease)}
	all := []*proto.Request{{Verb: proto.Request_TXN.Enum(), Steps: []*proto.Step{
		{Kind: proto.Step_CHECK.Enum(), Path: &required, Rev: &rev},
		{Kind: proto.Step_CHECK.Enum(), Path: new(ctl.Lease), Rev: new(int64(client.Missing))},
		{Kind: proto.Step_SET.Enum(), Path: &file, Rev: &rev, Value: session.Text()},
	}}}
	if !create {
		return all
	}
	return append(all,
		&proto.Request{Verb: proto.Request_ESET.Enum(), Path: new("/services/" + name), Rev: &rev, Session: &name},
		&proto.Request{Verb: proto.Request_WATCH.Enum(), Path: &file})
}

// checkSessions returns an error if sessions are missing: without them a cluster has less to do.
func (s *system) checkSessions(ctx context.Context) error {
	c, err := client.Dial(ctx, s.addrs[0])
	if err != nil {
		return err
	}
	defer c.Close()
	left, _, err := c.Stat(ctx, "/services")
	if err == nil && left < sessionCount {
		err = fmt.Errorf("only %d of %d sessions are left", left, sessionCount)
	}
	return err
}
