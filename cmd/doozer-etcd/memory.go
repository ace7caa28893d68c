package main

import (
	"context"
	"log/slog"
	"math"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/sys/memlimit"
	"github.com/ha/doozer/internal/sys/wait"
)

// This file charges the memory of connections, calls, watches and unsent responses to the account of their
// user, as a node does: see api.Ledger.

const (
	connBytes  = 96 << 10 // the memory of a connection, with its first includedCalls calls
	callBytes  = 24 << 10 // the memory of each further call in progress
	watchBytes = 2 << 10  // the memory of a watch, without its request

	// includedCalls is how many calls a connection can always begin, so that it can renew its leases.
	includedCalls = 2

	largeAnswer = 16 << 10 // smaller responses are not charged
	minProgress = 64 << 10 // a client that reads fewer bytes in a second is slow
)

// memoryForClients returns how many bytes clients may make this process keep: three quarters of Go's memory
// limit, which a node sets for its gateway, and at most half of each limit of the system.
func memoryForClients() int {
	bytes := debug.SetMemoryLimit(-1) / 4 * 3
	for _, l := range memlimit.NewReader(os.DirFS("/")).Read() {
		bytes = min(bytes, l.Bytes/2)
	}
	return int(min(bytes, math.MaxInt))
}

// reserveCall charges a call that its connection's charge does not include. A stream of watches is refused
// as early as a watch, so that a leak of such streams leaves room for other calls.
func (c *sender) reserveCall() (err error) {
	limits, memory := c.server.port.limits, &c.conn.memory
	switch {
	case c.conn.calls.Load() <= includedCalls:
		return nil
	case c.method == pb.Watch_Watch_FullMethodName:
		err = limits.ReserveWatch(memory, callBytes)
	default:
		err = limits.ReserveClient(memory, callBytes, api.Ordinary)
	}
	if err == nil {
		c.reserved = callBytes
	}
	return err
}

// awaitReader delays a call that can have a large response, while its user is short of memory, and its
// connection has large responses that are unsent.
func (c *sender) awaitReader(ctx context.Context) error {
	if c.method != pb.KV_Range_FullMethodName && c.method != pb.KV_Txn_FullMethodName {
		return nil
	}
	for c.conn.memory.IsThrottled() && c.conn.addUnsent(0) > 0 {
		if !wait.Sleep(ctx, budgetPollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// addUnsent adds to the bytes of the connection's large responses that are in memory, and returns their sum.
func (c *portConn) addUnsent(bytes int) int {
	c.unsentMu.Lock()
	defer c.unsentMu.Unlock()
	if c.unsent += bytes; c.unsent > 0 {
		c.port.readers.Store(c, nil)
	} else {
		c.port.readers.Delete(c)
	}
	c.memory.SetBuffer(api.Network, c.unsent)
	return c.unsent
}

// chargingCodec encodes the answer of a *sender, and charges a large one until gRPC frees it. gRPC queues a
// response without waiting, and has no other way to tell when that has been sent.
type chargingCodec struct{ encoding.CodecV2 }

func newChargingCodec() chargingCodec { return chargingCodec{encoding.GetCodecV2(proto.Name)} }

// Marshal implements encoding.CodecV2.
func (codec chargingCodec) Marshal(v any) (mem.BufferSlice, error) {
	from, ok := v.(*sender)
	if !ok {
		return codec.CodecV2.Marshal(v)
	}
	data, err := codec.CodecV2.Marshal(from.answer)
	from.answer = nil
	if err != nil || len(data) != 1 || data.Len() < largeAnswer {
		return data, err
	}
	conn, bytes := from.conn, data.Len()
	conn.addUnsent(bytes)
	a := &unsentAnswer{conn: conn, data: data[0]}
	a.backstop = runtime.AddCleanup(a, func(c *portConn) { c.addUnsent(-bytes) }, conn)
	return mem.BufferSlice{mem.NewBuffer(new(a.data.ReadOnlyData()), a)}, nil
}

// unsentAnswer is the pool of a single buffer, which gRPC returns when it no longer needs the response.
type unsentAnswer struct {
	conn *portConn
	data mem.Buffer
	// backstop ends the charge if gRPC leaves the buffer to the garbage collector. It does that with the
	// response to a call that has just been cancelled, and with those of a connection that has ended.
	backstop runtime.Cleanup
}

// Get implements mem.BufferPool.
func (*unsentAnswer) Get(length int) *[]byte { return new(make([]byte, length)) }

// Put implements mem.BufferPool.
func (a *unsentAnswer) Put(*[]byte) {
	a.backstop.Stop()
	a.conn.addUnsent(-a.data.Len())
	a.data.Free()
}

// chargeAnswers charges the large responses of the JSON API while they are written.
func chargeAnswers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if conn := portConnIn(r.Context()); conn != nil {
			w = chargingWriter{w, conn}
		}
		next.ServeHTTP(w, r)
	})
}

type chargingWriter struct {
	http.ResponseWriter
	conn *portConn
}

// Unwrap lets an http.ResponseController reach the connection.
func (w chargingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Write implements http.ResponseWriter.
func (w chargingWriter) Write(p []byte) (int, error) {
	if len(p) >= largeAnswer {
		w.conn.addUnsent(len(p))
		defer w.conn.addUnsent(-len(p))
	}
	return w.ResponseWriter.Write(p)
}

// limitReaders reports the connections with unsent responses to the ledger each second, until ctx ends.
func (p *port) limitReaders(ctx context.Context, log *slog.Logger) {
	var sent map[*portConn]int64
	for wait.Tick(ctx, time.Second) {
		sent = p.reportReaders(sent, log)
	}
}

// reportReaders returns the bytes that each reported connection has been sent. before is the previous result.
func (p *port) reportReaders(before map[*portConn]int64, log *slog.Logger) (sent map[*portConn]int64) {
	var readers []api.Backlog
	sent = make(map[*portConn]int64)
	for key := range p.readers.Range {
		c := key.(*portConn)
		sent[c] = c.meter.Sent.Load()
		earlier, hasWaited := before[c]
		readers = append(readers, api.Backlog{
			Holder: &c.memory, IsSlow: hasWaited && sent[c]-earlier < minProgress,
			Disconnect: func(why error) {
				log.Warn("connection ended", "client", c.from, "err", why)
				c.Close()
			},
		})
	}
	p.limits.Ledger.Relieve(api.TCP, readers, nil)
	return sent
}
