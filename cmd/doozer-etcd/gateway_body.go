package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
)

// This file limits the memory for requests of the JSON API, which are decoded before gRPC sees
// their size or their token. A body can be a stream of requests, so the limits are for each one.

const (
	smallRequest  = 64 << 10  // bytes. A larger request needs a login, and a share of bodyMemory
	bodyMemory    = 128 << 20 // bytes for all large requests
	requestCopies = 4         // of a request in memory, until it is answered
)

var (
	errLargeRequest = status.Errorf(codes.ResourceExhausted,
		"the request is larger than max: it can have %d bytes, and %d as JSON", keyspace.MaxRequest, maxMessage)
	errSlowRequest = status.Errorf(codes.Unavailable,
		"this large request has taken more than %v, and others need its memory", slowRequest)
)

// limitBodies applies the limits to the calls of a gateway with limitedJSON and explainBodyError.
func (s *server) limitBodies(calls http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancelCause(r.Context())
		r = r.WithContext(ctx)
		body := &limitedBody{ReadCloser: r.Body, server: s, call: r, endCall: cancel}
		body.share.evict = func() {
			cancel(errSlowRequest)
			_ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0)) // fails if the client is gone
		}
		defer s.bodies.release(&body.share)
		defer cancel(nil)

		r.Body = body
		calls.ServeHTTP(w, r)
	})
}

// limitedBody is the body of a call. It ends the call when a request exceeds a limit.
type limitedBody struct {
	io.ReadCloser
	server  *server
	call    *http.Request
	endCall context.CancelCauseFunc

	size    int // of the present request so far
	share   bodyShare
	isLarge bool // the present request has passed the login for large ones
}

// Read implements io.Reader.
func (b *limitedBody) Read(p []byte) (n int, err error) {
	switch {
	case b.size > maxMessage:
		err = errLargeRequest
	case b.size > smallRequest:
		err = b.reserve()
	}
	if err != nil {
		b.refuse(err)
		return 0, err
	}
	n, err = b.ReadCloser.Read(p[:min(len(p), smallRequest)])
	b.size += n
	if err != nil && errors.Is(context.Cause(b.call.Context()), errSlowRequest) {
		b.refuse(errSlowRequest)
	}
	return n, err
}

// login returns the part of the sender's credential before a colon, or the error that its call would
// get.
func (b *limitedBody) login() (string, error) {
	for _, header := range []string{"Grpc-Metadata-Token", "Authorization", "Grpc-Metadata-Authorization"} {
		token := strings.TrimPrefix(b.call.Header.Get(header), "Bearer ")
		if token == "" {
			continue
		}
		credential, ok := b.server.logins.credentialOf(token, time.Now())
		if !ok {
			return "", rpctypes.ErrGRPCInvalidAuthToken
		}
		name, _, _ := strings.Cut(credential, ":")
		return name, nil
	}
	if conn := portConnIn(b.call.Context()); conn != nil && conn.certified.isVerified {
		_, done, err := b.server.logins.useCertificate(b.call.Context(), conn.certified)
		if err != nil {
			return "", keyspace.GRPCError(err)
		}
		return conn.certified.name, done(nil)
	}
	if b.server.opt.usersOnly {
		return "", rpctypes.ErrGRPCUserEmpty
	}
	return "", nil
}

// reserve waits until there is memory for the part of a large request that has arrived.
func (b *limitedBody) reserve() error {
	if !b.isLarge {
		_, err := b.login()
		if err != nil {
			return err
		}
		b.isLarge = true
	}
	return b.server.bodies.grow(b.call.Context(), &b.share, requestCopies*b.size)
}

// refuse counts and logs a request that exceeds a limit, and ends its call.
func (b *limitedBody) refuse(why error) {
	conn := portConnIn(b.call.Context())
	if conn != nil {
		name, _ := b.login() // why says if there is none
		user := b.server.knownUser(b.call.Context(), name)
		conn.meter.Requests.Add(1)
		from := sender{server: b.server, conn: conn, method: b.call.URL.Path, user: user}
		from.NoteError(b.call.Context(), nil, why)
	}
	b.endCall(why)
}

// nextRequest begins to count for the next request of a stream.
func (b *limitedBody) nextRequest() {
	if b.isLarge {
		b.server.bodies.release(&b.share)
	}
	b.size, b.isLarge = 0, false
}

// limitedJSON tells a limitedBody where its requests begin.
type limitedJSON struct{ *runtime.JSONPb }

// NewDecoder implements runtime.Marshaler.
func (m limitedJSON) NewDecoder(r io.Reader) runtime.Decoder {
	decoder := m.JSONPb.NewDecoder(r)
	body, ok := r.(*limitedBody)
	if !ok {
		return decoder
	}
	return runtime.DecoderFunc(func(request any) error {
		body.nextRequest()
		return decoder.Decode(request)
	})
}

// bodyError returns the error with which a limitedBody has ended a call, or else err.
func bodyError(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	_, isStatus := status.FromError(cause)
	if cause != nil && isStatus {
		return cause
	}
	return err
}

// explainBodyError is a runtime.ErrorHandlerFunc that answers with bodyError.
func explainBodyError(
	ctx context.Context, mux *runtime.ServeMux, m runtime.Marshaler, w http.ResponseWriter, r *http.Request, err error,
) {
	err = bodyError(ctx, err)
	if errors.Is(err, errSlowRequest) {
		w.Header().Set("Connection", "close") // its deadline has passed
	}
	runtime.DefaultHTTPErrorHandler(ctx, mux, m, w, r, err)
}
