package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
)

// This file limits the memory for requests of the JSON API, which are decoded before gRPC sees their
// size or their token. A body can be a stream of requests, so the limits are for each request.

const (
	// smallRequest is the size in bytes above which a request is authenticated early, and counts against
	// bodyMemory.
	smallRequest  = 64 << 10
	bodyMemory    = 128 << 20 // the memory budget of all large requests together, in bytes
	requestCopies = 4         // how many copies of a request are in memory until it is answered
)

var (
	errLargeRequest = status.Errorf(codes.ResourceExhausted,
		"the request is larger than max: the limit is %d bytes, or %d as JSON", keyspace.MaxRequest, maxMessage)
	errSlowRequest = status.Errorf(codes.Unavailable,
		"this large request has taken more than %v, and others need its memory", slowRequest)
)

// limitBodies wraps the JSON API's handler, so that each request body is a limitedBody. The handler must
// use limitedJSON and explainBodyError.
func (s *server) limitBodies(calls http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancelCause(r.Context())
		r = r.WithContext(ctx)
		body := &limitedBody{ReadCloser: r.Body, server: s, call: r, endCall: cancel}
		body.share.evict = func() {
			cancel(errSlowRequest)
			// Interrupt a blocked read of the body. This fails only if the client has disconnected.
			_ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0))
		}
		defer s.bodies.release(&body.share)
		defer cancel(nil)

		r.Body = body
		calls.ServeHTTP(w, r)
	})
}

// limitedBody is the HTTP request body of a JSON API call. It cancels the call if a request exceeds a
// limit.
type limitedBody struct {
	io.ReadCloser
	server  *server
	call    *http.Request
	endCall context.CancelCauseFunc

	size    int // the bytes read so far of the current request
	share   bodyShare
	isLarge bool // the current request exceeds smallRequest, and has been authenticated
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

// login authenticates the HTTP request by its token or client certificate. It returns the user's name
// (for a token, the part of the credential before the colon), or the error that the gRPC call would get.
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
		name, _ := b.login() // a failed login just leaves the name empty
		user := b.server.knownUser(b.call.Context(), name)
		conn.meter.Requests.Add(1)
		from := sender{server: b.server, conn: conn, method: b.call.URL.Path, user: user}
		from.NoteError(b.call.Context(), nil, why)
	}
	b.endCall(why)
}

// nextRequest resets the byte count and releases the reserved memory before the next request of a stream
// is read.
func (b *limitedBody) nextRequest() {
	if b.isLarge {
		b.server.bodies.release(&b.share)
	}
	b.size, b.isLarge = 0, false
}

// limitedJSON is a JSON marshaler whose decoder calls limitedBody.nextRequest before each request, and
// refuses rounded revisions.
type limitedJSON struct{ *runtime.JSONPb }

// NewDecoder implements runtime.Marshaler.
func (m limitedJSON) NewDecoder(r io.Reader) runtime.Decoder {
	body, ok := r.(*limitedBody)
	if !ok {
		return m.JSONPb.NewDecoder(r)
	}
	decoder := json.NewDecoder(body)
	return runtime.DecoderFunc(func(request any) error {
		body.nextRequest()
		var text json.RawMessage
		if err := decoder.Decode(&text); err != nil {
			return err
		}
		if err := checkRevisions(text); err != nil {
			body.endCall(err) // a stream would only log the decoder's error, and stay open
			return err
		}
		return m.UnmarshalOptions.Unmarshal(text, request.(proto.Message)) // each call's body is a whole message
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

// explainBodyError is the JSON API's runtime.ErrorHandlerFunc. If a limitedBody has ended the call, as
// for a slow request, the client gets that reason instead of err.
func explainBodyError(
	ctx context.Context, mux *runtime.ServeMux, m runtime.Marshaler, w http.ResponseWriter, r *http.Request, err error,
) {
	err = bodyError(ctx, err)
	if errors.Is(err, errSlowRequest) {
		w.Header().Set("Connection", "close") // the connection's read deadline has expired
	}
	runtime.DefaultHTTPErrorHandler(ctx, mux, m, w, r, err)
}
