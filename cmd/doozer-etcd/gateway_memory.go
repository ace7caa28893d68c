package main

import (
	"context"
	"net/http"
	"strconv"
	"sync"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
)

// A response of the JSON API passes through gRPC, is decoded, and is encoded again. This file keeps it charged until
// it has been written to the client.

const (
	jsonWeight = 3              // how many times the memory of a call of gRPC a call of the JSON API takes
	jsonCopies = 2 * jsonWeight // the memory of a response on its way, as a multiple of its length in gRPC
)

// jsonCall is an HTTP request or a WebSocket of the JSON API.
type jsonCall struct {
	id   string
	conn *portConn

	mu       sync.Mutex
	holds    []*reads.Hold // the large responses that are not written yet, oldest first
	hasEnded bool
}

type jsonCallKey struct{}

// chargeAnswers makes the port know each call of the JSON API while it runs, and charges its large responses.
func (p *port) chargeAnswers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if conn := portConnIn(r.Context()); conn != nil {
			call := &jsonCall{id: strconv.FormatInt(p.lastID.Add(1), 10), conn: conn}
			p.jsonCalls.Store(call.id, call)
			defer p.jsonCalls.Delete(call.id)
			defer call.end()
			w, r = chargingWriter{w, call}, r.WithContext(context.WithValue(r.Context(), jsonCallKey{}, call))
		}
		next.ServeHTTP(w, r)
	})
}

// add takes over the memory of a response that gRPC has encoded.
func (c *jsonCall) add(h *reads.Hold) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasEnded {
		h.Release()
	} else {
		c.holds = append(c.holds, h)
	}
}

// take returns the memory of the next response, whose JSON has the given length. JSON is longer than the encoding of
// gRPC, so a response can have become large on its way.
func (c *jsonCall) take(bytes int) *reads.Hold {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.holds) == 0 {
		return c.conn.reads.NewRead(1).Hold(bytes)
	}
	h := c.holds[0]
	c.holds = c.holds[1:]
	h.Resize(bytes)
	return h
}

func (c *jsonCall) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range c.holds {
		h.Release()
	}
	c.holds, c.hasEnded = nil, true
}

// chargingWriter is the http.ResponseWriter of a jsonCall.
type chargingWriter struct {
	http.ResponseWriter
	call *jsonCall
}

// Unwrap lets an http.ResponseController reach the connection.
func (w chargingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Write implements http.ResponseWriter.
func (w chargingWriter) Write(p []byte) (int, error) {
	if len(p) < reads.FreeBytes {
		return w.ResponseWriter.Write(p)
	}
	defer w.call.take(len(p)).Release()
	return w.ResponseWriter.Write(p)
}
