package web

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"io"
	"iter"
	"net/http"
	"strconv"
	"time"

	"github.com/ha/doozer/store"
)

// This file encodes and sends the answers of expensive reads. Such an answer is complete before its first byte is
// sent, so that a slow client keeps only its bytes in memory, and gets their length.

// pieces is an answer that is JSON already. It grows without copying, and shrinks while it is sent.
type pieces struct {
	list   [][]byte
	length int // the sum of the pieces' lengths
}

// Write implements io.Writer.
func (b *pieces) Write(p []byte) (int, error) {
	b.length += len(p)
	for rest := p; len(rest) > 0; {
		switch {
		case len(b.list) == 0:
			b.list = append(b.list, nil) // A short answer needs no whole chunk.
		case len(b.list[len(b.list)-1]) == chunk:
			b.list = append(b.list, make([]byte, 0, chunk))
		}
		last := &b.list[len(b.list)-1]
		n := min(len(rest), chunk-len(*last))
		*last, rest = append(*last, rest[:n]...), rest[n:]
	}
	return len(p), nil
}

// size returns the bytes that the pieces take in memory.
func (b *pieces) size() (size int) {
	for _, piece := range b.list {
		size += cap(piece)
	}
	return size
}

// drain passes the pieces to write, and drops each one afterwards.
func (b *pieces) drain(write func([]byte) error) error {
	for i, piece := range b.list {
		if err := write(piece); err != nil {
			return err
		}
		b.list[i] = nil
	}
	return nil
}

// encodePieces returns an answer as encodeJSON writes it.
func encodePieces(answer any) *pieces {
	switch encoded := answer.(type) {
	case *pieces:
		return encoded
	case encodedJSON:
		return &pieces{[][]byte{encoded}, len(encoded)}
	}
	b := new(pieces)
	// The types of answers can all be encoded, and pieces accepts each write.
	_ = jsonv2.MarshalWrite(b, answer, json.DefaultOptionsV1(), jsontext.EscapeForHTML(false))
	_, _ = io.WriteString(b, "\n")
	return b
}

// lazyList is a JSON array whose elements are made while it is encoded, so that they are not in memory together.
type lazyList[T any] iter.Seq[*T]

// MarshalJSONTo implements jsonv2.MarshalerTo.
func (l lazyList[T]) MarshalJSONTo(enc *jsontext.Encoder) error {
	if err := enc.WriteToken(jsontext.BeginArray); err != nil {
		return err
	}
	for element := range l {
		if err := jsonv2.MarshalEncode(enc, element); err != nil {
			return err
		}
	}
	return enc.WriteToken(jsontext.EndArray)
}

// sendPieces sends an answer. From now on the request keeps no view, and reserves only the memory of that answer.
func (rq *request) sendPieces(b *pieces) {
	rq.keep(store.Kept{})
	rq.turn.built(b.size())
	if !rq.hasBegun {
		rq.w.Header().Set("Content-Type", jsonType)
		rq.w.Header().Set("Content-Length", strconv.Itoa(b.length)) // see wholeBody
	}
	w := &pacedWriter{ResponseWriter: rq.w}
	_ = b.drain(func(piece []byte) error { // An error means that the client is gone.
		_, err := w.Write(piece)
		return err
	})
}

// chunkTimeout is how long a write of chunk bytes may take. It is long, because the system wakes a writer only when
// a large part of the socket's buffer is free. reportReaders ends a client that reads nothing much sooner.
const chunkTimeout = 2 * time.Minute

// pacedWriter replaces the deadline of a whole answer by one for each chunk, so that a client on a slow link
// can finish.
type pacedWriter struct {
	http.ResponseWriter
	allowed int // the bytes that may still be written before the deadline is renewed
}

// Write implements http.ResponseWriter.
func (w *pacedWriter) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		if w.allowed == 0 {
			// The error is ignored, since the writers of tests have no deadlines.
			_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(chunkTimeout))
			w.allowed = chunk
		}
		var n int
		n, err = w.ResponseWriter.Write(p[written:min(len(p), written+w.allowed)])
		written, w.allowed = written+n, w.allowed-n
	}
	return written, err
}

// contentWriter lets http.ServeContent send an asset or a value without a buffer for each client. Such an answer
// takes no memory of its own: an asset is constant, and the request's view is charged for a replaced value.
type contentWriter struct {
	http.ResponseWriter
	conn    *conn // nil if another HTTP server owns the connection
	content []byte
	reader  *bytes.Reader // the reader of content that ServeContent has
}

// ReadFrom implements io.ReaderFrom.
func (w *contentWriter) ReadFrom(r io.Reader) (int64, error) {
	part, ok := r.(*io.LimitedReader)
	if !ok || part.R != w.reader { // The answer has several ranges.
		return io.Copy(w.ResponseWriter, r)
	}
	if w.conn != nil {
		w.conn.sendsContent.Store(true)
		defer w.conn.sendsContent.Store(false)
	}
	rest := w.content[len(w.content)-w.reader.Len():]
	n, err := w.Write(rest[:min(part.N, int64(len(rest)))])
	return int64(n), err
}
