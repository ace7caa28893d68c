package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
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

// newHandler answers calls by HTTP as etcd does: those of the JSON API, and those of gRPC from
// clients that also know HTTP/1.
func (s *server) newHandler(ctx context.Context) (http.Handler, error) {
	calls, err := newGateway(ctx, s.conn)
	if err != nil {
		return nil, err
	}

	mux := http.NewServeMux()
	mux.Handle("/v3/", webSocketCalls(s.limitBodies(calls)))
	mux.HandleFunc("/v3beta/", func(w http.ResponseWriter, r *http.Request) { // the name of /v3/ in etcd 3.3
		r.URL.Path = "/v3/" + strings.TrimPrefix(r.URL.Path, "/v3beta/")
		mux.ServeHTTP(w, r)
	})

	return ownPagesOnly(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
			s.grpc.ServeHTTP(w, r)
			return
		}
		mux.ServeHTTP(w, r)
	})), nil
}

// newGateway returns the generated gateway, with the names and errors of etcd's.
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
			id := "" // without any value, the client's own header would count
			if conn := portConnIn(r.Context()); conn != nil {
				id = conn.id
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

// jsonError is the answer to a failed call.
type jsonError struct {
	Error   string `json:"error"` // the message, in the field where clients of etcd 3.5 and earlier read it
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
		call.Method = http.MethodPost // also for a WebSocket, which begins with a GET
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
	_ = json.NewEncoder(w).Encode(answer) // the client is gone
}

// maxMessage limits a request of the JSON API, in bytes. JSON has values in base64.
const maxMessage = 2 * keyspace.MaxRequest

// webSocketCalls lets clients send a call of the JSON API by a WebSocket, as etcd does. Each
// message has one request or answer, and both sides can send at the same time. So a program can add
// watches to a stream, and end them, as with gRPC.
func webSocketCalls(calls http.Handler) http.Handler {
	upgrader := websocket.Upgrader{CheckOrigin: func(*http.Request) bool { return true }} // ownPagesOnly has checked it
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
			return // the client has the reason
		}
		defer conn.Close()

		conn.SetReadLimit(maxMessage)
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		call := r.Clone(ctx)
		call.Method, call.ContentLength = http.MethodPost, -1
		if hasToken { // browsers cannot set another header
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
		_ = answer.FlushError() // the client is gone
		toCall.Close()
	})
}

// forwardMessages writes the messages of a client to a call until the client ends, or the call.
// It passes a large message on in parts, so that limitedBody counts it while it arrives.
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

// messageWriter sends what is written between two flushes as a message.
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
