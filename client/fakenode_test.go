package client

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/proto"
)

// fakeNode is the other end of a client's connection, played by a test.
type fakeNode struct {
	t   testing.TB
	nc  net.Conn
	buf []byte // input that recv has not returned
	in  []byte // for one read
}

// pipeClient returns a client and the peer that it is connected to.
func pipeClient(t testing.TB) (*Client, *fakeNode) {
	ours, theirs := net.Pipe()
	c := pinnedClientOn(ours)
	t.Cleanup(func() { c.Close(); theirs.Close() })
	return c, &fakeNode{t: t, nc: theirs}
}

// pinnedClientOn returns a client that has that connection, and no other. It has no log, so it sends no
// requests to look for mistakes.
func pinnedClientOn(nc net.Conn) *Client {
	cfg := Config{Pinned: true, Log: slog.New(slog.DiscardHandler)}.withDefaults()
	return &Client{shared: &shared{conns: conn.PinnedOn(nc), cfg: &cfg}}
}

// recv returns the client's next request, or nil when it closed the
// connection.
func (p *fakeNode) recv() *proto.Request {
	for {
		frame, rest, err := proto.NextFrame(p.buf, proto.MaxFrame)
		if err != nil {
			p.t.Error(err)
			return nil
		}
		if frame != nil {
			p.buf = rest
			q := new(proto.Request)
			if err := q.UnmarshalVT(frame); err != nil {
				p.t.Error(err)
			}
			return q
		}

		if p.in == nil {
			p.in = make([]byte, 64<<10)
		}
		n, err := p.nc.Read(p.in)
		if err != nil {
			return nil
		}
		p.buf = append(p.buf, p.in[:n]...)
	}
}

// expect returns the next request, which must be for verb.
func (p *fakeNode) expect(verb proto.Request_Verb) *proto.Request {
	p.t.Helper()
	q := p.recv()
	if q == nil || q.GetVerb() != verb {
		p.t.Fatalf("got %v, want a %v", q, verb)
	}
	return q
}

func (p *fakeNode) send(rs ...*proto.Response) {
	p.t.Helper()
	var b []byte
	for _, r := range rs {
		b = proto.AppendFrame(b, r)
	}
	// A client may go before it has all answers.
	if _, err := p.nc.Write(b); err != nil && !errors.Is(err, io.ErrClosedPipe) {
		p.t.Error(err)
	}
}

// answerTo makes the response to q.
func answerTo(q *proto.Request, flags int32) *proto.Response {
	return &proto.Response{Tag: q.Tag, Flags: &flags}
}

func refusalOf(q *proto.Request, code proto.Response_Err, detail string) *proto.Response {
	r := answerTo(q, 3)
	r.ErrCode, r.ErrDetail = &code, &detail
	return r
}

// eventFor returns a response with a change or a file.
func eventFor(q *proto.Request, flags int32, path, value string, rev int64) *proto.Response {
	r := answerTo(q, flags)
	r.Path, r.Value, r.Rev = &path, []byte(value), &rev
	return r
}

func ptr[T any](v T) *T { return &v }

// shortContext returns a context for an operation that must end.
func shortContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	return ctx
}
