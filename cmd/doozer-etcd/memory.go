package main

import (
	"context"
	"log/slog"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"time"
	"weak"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/sys/memlimit"
	"github.com/ha/doozer/internal/sys/wait"
)

// This file charges the memory of connections, calls, watches and unsent responses to the account of their
// user, as a node does: see api.Ledger. Package reads charges a response while it is built.

const (
	connBytes  = 96 << 10 // the memory of a connection, with its first includedCalls calls
	callBytes  = 24 << 10 // the memory of each further call in progress
	watchBytes = 2 << 10  // the memory of a watch, without its request

	// includedCalls is how many calls a connection can always begin, so that it can renew its leases.
	includedCalls = 2

	minProgress = 64 << 10 // a client that reads fewer bytes in a second is slow
	// chatterBytes is what pings and renewals can take in a second, next to a response that the client does not read.
	chatterBytes = 512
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

// setUnsent records whether responses wait for the client.
func (c *portConn) setUnsent(exist bool) {
	if exist {
		c.port.readers.Store(c, nil)
	} else {
		c.port.readers.Delete(c)
	}
}

// encode notes a response, and returns it in the form that encodedCodec passes on. A large response stays charged
// until gRPC frees it. gRPC queues a response without waiting, and has no other way to tell when that has been sent.
func (c *sender) encode(answer any) (mem.BufferSlice, error) {
	c.noteAnswer(answer)
	data, err := c.server.codec.Marshal(answer)
	if err != nil || len(data) != 1 || data.Len() < reads.FreeBytes {
		return data, err
	}
	if c.json != nil {
		c.json.add(c.read.Hold(jsonCopies * data.Len()))
		return data, nil
	}
	a := &unsentAnswer{hold: c.read.Hold(cap(data[0].ReadOnlyData())), data: data[0]}
	// If a call is cancelled at the moment of its response, gRPC leaves the buffer to the garbage collector.
	queued := weak.Make(a)
	a.hold.ReleaseWhen(func() bool { return queued.Value() == nil })
	return mem.BufferSlice{mem.NewBuffer(new(a.data.ReadOnlyData()), a)}, nil
}

// encodedCodec is gRPC's codec for Protocol Buffers, but also accepts the results of sender.encode.
type encodedCodec struct{ encoding.CodecV2 }

func newEncodedCodec() encodedCodec { return encodedCodec{encoding.GetCodecV2(proto.Name)} }

// Marshal implements encoding.CodecV2.
func (codec encodedCodec) Marshal(v any) (mem.BufferSlice, error) {
	if data, ok := v.(mem.BufferSlice); ok {
		return data, nil
	}
	return codec.CodecV2.Marshal(v)
}

// unsentAnswer is the pool of a single buffer, which gRPC returns when it no longer needs the response.
type unsentAnswer struct {
	hold *reads.Hold
	data mem.Buffer
}

// Get implements mem.BufferPool.
func (*unsentAnswer) Get(length int) *[]byte { return new(make([]byte, length)) }

// Put implements mem.BufferPool.
func (a *unsentAnswer) Put(*[]byte) {
	a.hold.Release()
	a.data.Free()
}

// limitReaders reports the connections with unsent responses to the ledger each second, until ctx ends.
func (p *port) limitReaders(ctx context.Context, log *slog.Logger) {
	var progress map[*portConn]readerProgress
	var waited int   // the seconds for which reads have waited without a garbage collection
	var cycles int64 // the number of garbage collections
	for wait.Tick(ctx, time.Second) {
		progress = p.reportReaders(progress, log)
		if len(progress) == 0 || p.limits.Ledger.WaitingReads() == 0 {
			continue
		}
		// The reads may wait for a response that gRPC has forgotten, and an idle process collects no garbage.
		var stats debug.GCStats
		if debug.ReadGCStats(&stats); stats.NumGC != cycles {
			waited, cycles = 0, stats.NumGC
		} else if waited++; waited == 2 {
			runtime.GC()
		}
	}
}

// readerProgress is how far a client had read at the latest report.
type readerProgress struct {
	taken  int64         // the bytes that the client has taken
	silent time.Duration // how long it has taken no more than chatterBytes a second
}

// reportReaders returns the progress of each reported connection. before is the previous result.
func (p *port) reportReaders(before map[*portConn]readerProgress, log *slog.Logger) map[*portConn]readerProgress {
	var readers []api.Backlog
	progress := make(map[*portConn]readerProgress)
	for key := range p.readers.Range {
		c := key.(*portConn)
		c.reads.ReleaseForgotten()
		now := readerProgress{taken: c.takenBytes()}
		earlier, hasWaited := before[c]
		if hasWaited && now.taken-earlier.taken <= chatterBytes {
			now.silent = earlier.silent + time.Second
		}
		progress[c] = now
		readers = append(readers, api.Backlog{
			Holder: &c.memory, IsSlow: hasWaited && now.taken-earlier.taken < minProgress, IsStalled: now.silent >= api.StallTime,
			Disconnect: func(why error) {
				log.Warn("connection ended", "client", c.from, "err", why)
				c.Close()
			},
		})
	}
	p.limits.Ledger.Relieve(api.TCP, readers, nil)
	return progress
}

// takenBytes returns how many bytes the client has received. The kernel knows that best: a write to a full socket
// returns only after a large part of its buffer has drained.
func (c *portConn) takenBytes() int64 {
	if tcp, ok := c.Conn.(*clientConn); ok {
		if acked := tcp.sock.Acked(); acked > 0 {
			return int64(acked)
		}
	}
	return c.meter.Sent.Load()
}
