// Package proto is the wire protocol: the messages between clients and nodes, the frames that carry
// them, and connections that move frames fast and within limits.
//
// The messages are generated from client.proto and peer.proto. doc/proto.md describes the client
// protocol. A frame is an unsigned big-endian length of four bytes, and a message of that length.
// AppendFrame writes a frame and NextFrame finds one in a buffer; neither does I/O. Call and Answer
// are a Request and a Response decoded without allocations, for the hot paths of the server and the
// client.
//
// # Connections
//
// Both ends use a Conn. Its reader calls InputReady until a whole frame has arrived, and Next for
// the frames that arrived together, so a batch of requests takes one system call. Any goroutine can
// write: Queue appends a frame, and Flush writes what is queued. Flush never blocks. Output that
// the other end does not take yet is written later, by the poller or by a goroutine that ends when
// nothing is left.
//
// Both directions are limited. Memory for input grows with the bytes that arrived, not with the
// length in a header. A connection whose output exceeds its limit is closed.
//
// # Polling
//
// On Linux a Poller reads many connections in one goroutine, which must not wait for one of them.
// Go's own poller would wake a thread for each input. A new connection first has a goroutine, which
// reads its first requests and then hands it to the Poller. On other systems each connection keeps
// its goroutine. The code of the reader is the same in both cases: InputReady waits only if there
// is no poller.
//
// # TLS
//
// After the handshake, crypto/tls only encrypts and decrypts, in memory (Wire). The Conn moves the
// encrypted bytes. So connections with TLS are polled, never block a writer, and have the same
// limits. Package secure does the handshakes.
//
// # Reading order
//
//   - Messages: client.proto, frame.go, call.go, answer.go.
//   - Errors: reasons.go, error_details.go.
//   - Connections: conn.go, then one file for each direction, with its states: input.go and
//     output.go, whose queue is in outgoing.go. Below them are tls.go, read_buffer_budget.go, and
//     package internal/sys/socket with the system calls.
//   - Polling: poller.go, poller_linux.go, alarm_linux.go.
package proto
