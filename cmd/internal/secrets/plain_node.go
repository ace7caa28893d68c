package secrets

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// probeTime limits the wait for a node that hangs.
const probeTime = 3 * time.Second

// isPlainOnLoopback reports whether an address names only nodes on loopback, and the first one that
// listens serves clients without TLS. Other nodes are not asked, because an attacker on the network
// could then turn TLS off.
func isPlainOnLoopback(addr string, tls secure.Files) bool {
	nodes := strings.Split(addr, ",")
	for i, node := range nodes {
		nodes[i] = hostport.WithPort(strings.TrimSpace(node), proto.DefaultPort)
		if !hostport.IsLoopback(nodes[i]) {
			return false
		}
	}

	ctx, cancel := context.WithTimeout(context.Background(), probeTime)
	defer cancel()
	for _, node := range nodes {
		if conn, err := new(net.Dialer).DialContext(ctx, "tcp", node); err == nil {
			_, err = tls.Call(ctx, conn, node) // try TLS first, because a node with TLS warns of a plain connection
			conn.Close()
			return errors.Is(err, secure.ErrNotTLS) && answersPlain(ctx, node)
		}
	}
	return false
}

// answersPlain reports whether a node takes a request without TLS. A failed handshake does not prove
// that, because a secure node may just have stopped. The request has no secret.
func answersPlain(ctx context.Context, node string) bool {
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", node)
	if err != nil {
		return false
	}
	conn := proto.NewConn(nc, proto.ConnConfig{MaxFrame: proto.MaxFrame})
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { nc.Close() })()

	request := &proto.Request{Tag: new(int32(1)), Verb: proto.Request_CANCEL.Enum()} // CANCEL needs no quorum
	if _, err := nc.Write(proto.AppendFrame(nil, request)); err != nil || conn.Read() != nil {
		return false
	}
	frame, _ := conn.Next()
	var answer proto.Response
	return answer.UnmarshalVT(frame) == nil && answer.GetTag() == 1 && answer.GetErrDetail() != secure.ErrPlain.Error()
}
