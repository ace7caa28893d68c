package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gorilla/websocket"
	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.etcd.io/etcd/api/v3/etcdserverpb/gw"
	"go.etcd.io/etcd/api/v3/version"
	electiongw "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb/gw"
	lockgw "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb/gw"
	rpc "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/sys/ownhosts"
)

// newHandler returns the HTTP handler for etcd's API. It serves the JSON API, and the gRPC calls of
// clients that also offered HTTP/1 in their TLS handshake.
func (s *server) newHandler(ctx context.Context) (http.Handler, error) {
	calls, err := newGateway(ctx, s.conn)
	if err != nil {
		return nil, err
	}

	mux := http.NewServeMux()
	mux.Handle("/v3/", webSocketCalls(s.limitBodies(s.port.chargeAnswers(calls))))
	mux.HandleFunc("/v3beta/", func(w http.ResponseWriter, r *http.Request) { // the name of /v3/ in etcd 3.3
		r.URL.Path = "/v3/" + strings.TrimPrefix(r.URL.Path, "/v3beta/")
		mux.ServeHTTP(w, r)
	})

	return ownPagesOnly(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
			s.webGRPC.ServeHTTP(w, r)
			return
		}
		mux.ServeHTTP(w, r)
	})), nil
}

// newGateway returns the grpc-gateway handler that translates JSON requests to gRPC calls on conn. Its
// field names and error format match etcd's.
func newGateway(ctx context.Context, conn *grpc.ClientConn) (*runtime.ServeMux, error) {
	mux := runtime.NewServeMux(
		runtime.WithForwardResponseRewriter(addError),
		runtime.WithMarshalerOption(runtime.MIMEWildcard, limitedJSON{&runtime.JSONPb{
			MarshalOptions:   protojson.MarshalOptions{UseProtoNames: true},
			UnmarshalOptions: protojson.UnmarshalOptions{DiscardUnknown: true},
		}}),
		runtime.WithErrorHandler(explainBodyError),
		runtime.WithStreamErrorHandler(func(ctx context.Context, err error) *status.Status {
			return status.Convert(bodyError(ctx, err))
		}),
		runtime.WithMetadata(func(_ context.Context, r *http.Request) metadata.MD {
			id := "" // Always set senderField, even to "". Otherwise a client could supply the value in a header.
			if call, ok := r.Context().Value(jsonCallKey{}).(*jsonCall); ok {
				id = call.id
			}
			return metadata.Pairs(senderField, id)
		}),
	)

	for _, register := range []func(context.Context, *runtime.ServeMux, *grpc.ClientConn) error{
		gw.RegisterKVHandler, gw.RegisterWatchHandler, gw.RegisterLeaseHandler,
		gw.RegisterClusterHandler, gw.RegisterMaintenanceHandler, gw.RegisterAuthHandler,
		lockgw.RegisterLockHandler, electiongw.RegisterElectionHandler,
	} {
		if err := register(ctx, mux, conn); err != nil {
			return nil, err
		}
	}
	return mux, nil
}

// Marshal implements runtime.Marshaler. It adds a term of 0 to the header, which the JSON of Protocol
// Buffers omits. That term marks a stale answer, and Patroni checks only a term that is present.
func (m limitedJSON) Marshal(answer any) ([]byte, error) {
	text, err := m.JSONPb.Marshal(answer)
	const start = `"header":{`
	before, rest, found := bytes.Cut(text, []byte(start))
	if header, _, _ := bytes.Cut(rest, []byte("}")); !found || !bytes.Contains(header, []byte(`"member_id"`)) ||
		bytes.Contains(header, []byte(`"raft_term"`)) {
		return text, err
	}
	return slices.Concat(before, []byte(start+`"raft_term":"0",`), rest), nil
}

// jsonError is the body of the JSON API's response to a failed call.
type jsonError struct {
	Error   string `json:"error"` // a copy of Message, for clients of etcd 3.5 and earlier
	Code    int32  `json:"code"`
	Message string `json:"message"`
}

func addError(_ context.Context, answer proto.Message) (any, error) {
	if s, ok := answer.(*rpc.Status); ok {
		return jsonError{s.Message, s.Code, s.Message}, nil
	}
	return answer, nil
}

// ownPagesOnly refuses requests that a browser sends for a page of another site. That site could
// otherwise write keys through the browser of a user whose machine reaches this port. Programs send
// no Origin, and can use any name for this server.
func ownPagesOnly(next http.Handler) http.Handler {
	hosts, foreign := ownhosts.New(), http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		call := *r
		// Check each request as a POST. The check exempts GET, with which a WebSocket begins.
		call.Method = http.MethodPost
		if r.Header.Get("Origin") != "" && !hosts.Allows(r.Host) || foreign.Check(&call) != nil {
			http.Error(w, "requests from the pages of other sites are not allowed", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func showVersion(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, http.StatusOK, version.Versions{Server: version.Version, Cluster: version.APIVersion + ".0"})
}

func writeJSON(w http.ResponseWriter, code int, answer any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(answer) // fails only if the client has disconnected
}

// maxMessage limits a request of the JSON API, in bytes. It is twice the gRPC limit, since JSON encodes
// values in base64.
const maxMessage = 2 * keyspace.MaxRequest

// webSocketCalls lets clients send a call of the JSON API by a WebSocket, as etcd does. Each
// message has one request or answer, and both sides can send at the same time. So a program can add
// watches to a stream, and end them, as with gRPC.
func webSocketCalls(calls http.Handler) http.Handler {
	// Accept any Origin header here, since ownPagesOnly has already checked it.
	upgrader := websocket.Upgrader{CheckOrigin: func(*http.Request) bool { return true }}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !websocket.IsWebSocketUpgrade(r) {
			calls.ServeHTTP(w, r)
			return
		}

		header := make(http.Header)
		token, hasToken := strings.CutPrefix(r.Header.Get("Sec-Websocket-Protocol"), "Bearer,")
		if hasToken {
			header.Set("Sec-Websocket-Protocol", "Bearer")
		}

		conn, err := upgrader.Upgrade(w, r, header)
		if err != nil {
			return // Upgrade has already sent the error to the client
		}
		defer conn.Close()

		conn.SetReadLimit(maxMessage)
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		call := r.Clone(ctx)
		call.Method, call.ContentLength = http.MethodPost, -1
		if hasToken { // Browsers cannot set Authorization on a WebSocket, so they send the token as a subprotocol.
			call.Header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
		}

		requests, toCall := io.Pipe()
		call.Body = requests
		go func() {
			defer cancel()
			forwardMessages(toCall, conn)
		}()

		answer := &messageWriter{conn: conn, header: make(http.Header)}
		calls.ServeHTTP(answer, call)
		_ = answer.FlushError() // fails only if the client has disconnected
		toCall.Close()
	})
}

// forwardMessages copies a client's WebSocket messages to the request body of a call, until the client
// disconnects or the call ends. It streams large messages, so that limitedBody counts their bytes as
// they arrive.
func forwardMessages(to io.WriteCloser, from *websocket.Conn) {
	defer to.Close()
	out := bufio.NewWriter(to)
	for {
		_, message, err := from.NextReader()
		if err != nil {
			return
		}
		_, err = out.ReadFrom(io.MultiReader(message, strings.NewReader("\n")))
		if err != nil || out.Flush() != nil {
			return
		}
	}
}

// messageWriter is an http.ResponseWriter that sends the bytes written between two flushes as one
// WebSocket message.
type messageWriter struct {
	bytes.Buffer
	conn   *websocket.Conn
	header http.Header
}

// Header implements http.ResponseWriter.
func (w *messageWriter) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter.
func (w *messageWriter) WriteHeader(int) {}

// SetReadDeadline is called by http.ResponseController.
func (w *messageWriter) SetReadDeadline(t time.Time) error {
	return w.conn.NetConn().SetReadDeadline(t)
}

// FlushError is called by http.ResponseController.
func (w *messageWriter) FlushError() error {
	defer w.Reset()
	text := bytes.TrimSpace(w.Bytes())
	if len(text) == 0 {
		return nil
	}
	return w.conn.WriteMessage(websocket.TextMessage, text)
}
