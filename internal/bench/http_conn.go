package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/sys/netenv"
)

// httpBuffer is the size of a buffer for answers. A line of a stream has to fit into it.
const httpBuffer = 1024

// httpConn is a connection for one HTTP request at a time. It costs the load much less than an
// http.Client, which has two more goroutines for each connection.
type httpConn struct {
	net.Conn
	addr string
	in   *bufio.Reader
}

func dialHTTP(ctx context.Context, addr string) (*httpConn, error) {
	c, err := netenv.Dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &httpConn{Conn: c, addr: addr, in: bufio.NewReaderSize(c, httpBuffer)}, nil
}

// httpRequest is a request for any node.
type httpRequest struct {
	method, target string
	body           string
}

// send sends a request, and returns the body of a successful answer. The connection keeps the
// deadline.
func (c *httpConn) send(r httpRequest, deadline time.Time) (io.Reader, error) {
	if err := c.SetDeadline(deadline); err != nil {
		return nil, err
	}
	if _, err := fmt.Fprintf(c.Conn, "%s %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s",
		r.method, r.target, c.addr, len(r.body), r.body); err != nil {
		return nil, err
	}

	answer, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode >= 300 {
		body, _ := io.ReadAll(answer.Body) // the status is the error
		return nil, fmt.Errorf("status %d: %s", answer.StatusCode, bytes.TrimSpace(body))
	}
	return answer.Body, nil
}

// withHTTP makes the nodes that a starter starts serve HTTP, too.
func withHTTP(start starter) starter {
	return func(ctx context.Context, s *system) (err error) {
		if s.httpAddrs, err = freeAddrs(3); err != nil {
			return err
		}
		return start(ctx, s)
	}
}

// checkOpenFiles returns an error unless a process may open so many files.
func checkOpenFiles(needed int) error {
	if limit := api.OpenFiles(); limit < needed {
		return fmt.Errorf("a process may open %d files, and needs %d: raise ulimit -n, or lower -programs",
			limit, needed)
	}
	return nil
}
