package main

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// This file limits the memory for requests of the JSON API, which are decoded before gRPC sees
// their size or their token. A body can be a stream of requests, so the limits are for each one.

const (
	smallRequest  = 64 << 10         // bytes. A larger request needs a login, and a share of bodyMemory
	bodyMemory    = 128 << 20        // bytes for all large requests
	requestCopies = 4                // of a request in memory, until it is answered
	bodyWait      = 15 * time.Second // how long a request waits for its share
)

var (
	errLargeRequest = status.Errorf(codes.ResourceExhausted,
		"the request is larger than max: it can have %d bytes, and %d as JSON", maxRequest, maxMessage)
	errManyBodies = status.Error(codes.Unavailable, "too many large requests are under way; try again")
)

// limitBodies applies the limits to the calls of a gateway with limitedJSON and explainBodyError.
func (s *server) limitBodies(calls http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		r = r.WithContext(ctx)
		r.Body = &limitedBody{ReadCloser: r.Body, server: s, call: r, endCall: cancel}
		calls.ServeHTTP(w, r)
	})
}

// limitedBody is the body of a call. It ends the call when a request exceeds a limit.
type limitedBody struct {
	io.ReadCloser
	server  *server
	call    *http.Request
	endCall context.CancelCauseFunc

	size    int    // of the present request so far
	release func() // frees its share of the memory; nil: it has none
}

// Read implements io.Reader.
func (b *limitedBody) Read(p []byte) (n int, err error) {
	switch {
	case b.size > maxMessage:
		err = errLargeRequest
	case b.size > smallRequest && b.release == nil:
		err = b.reserve()
	}
	if err != nil {
		b.refuse(err)
		return 0, err
	}
	n, err = b.ReadCloser.Read(p[:min(len(p), smallRequest)])
	b.size += n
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
	if b.server.opt.usersOnly {
		return "", rpctypes.ErrGRPCUserEmpty
	}
	return "", nil
}

// reserve waits until there is memory for a large request.
func (b *limitedBody) reserve() error {
	_, err := b.login()
	if err != nil {
		return err
	}
	size := int64(maxMessage)
	if b.call.ContentLength > 0 {
		size = min(size, b.call.ContentLength)
	}
	ctx, cancel := context.WithTimeout(b.call.Context(), bodyWait)
	defer cancel()
	release, err := b.server.bodies.Reserve(ctx, requestCopies*int(size))
	if err != nil {
		return errManyBodies
	}

	var held context.Context
	held, b.release = context.WithCancel(b.call.Context())
	context.AfterFunc(held, release)
	return nil
}

// refuse counts and logs a request that exceeds a limit, and ends its call.
func (b *limitedBody) refuse(why error) {
	conn := b.server.port.connFrom(b.call.RemoteAddr)
	if conn != nil {
		name, _ := b.login() // why says if there is none
		user := b.server.knownUser(b.call.Context(), name)
		conn.meter.Requests.Add(1)
		from := sender{server: b.server, conn: conn, method: b.call.URL.Path, user: user}
		from.noteError(b.call.Context(), nil, why)
	}
	b.endCall(why)
}

// nextRequest begins to count for the next request of a stream.
func (b *limitedBody) nextRequest() {
	if b.release != nil {
		b.release()
	}
	b.size, b.release = 0, nil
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
	runtime.DefaultHTTPErrorHandler(ctx, mux, m, w, r, bodyError(ctx, err))
}
