// Package handshake connects two nodes. Each tells the other in a hello which cluster it belongs to, and
// both agree on a version of the protocol. The caller is the node that dials. A link is a lasting
// connection that carries consensus messages.
//
// If there is a secret, both ends of a connection prove that they know it before they accept anything
// else. The caller goes first, so a program that only connects gets no proof:
//
//	caller    hello, with a nonce
//	listener  a nonce of its own
//	caller    its proof, of both
//	listener  its proof, and its hello
//
// Each proof covers all that was sent before it: both nonces, both ids, the cluster's name, and the
// purpose of the connection. It also covers the side that gives it. So a proof is not valid on another
// connection, for another node, or for the node that gave it.
//
// While the secret is being replaced, some nodes know only the old one, some only the new one, and
// others both. A caller that knows both proves both. The listener answers with a proof by the newest
// secret that both sides know. While the first secret is being set, nodes that have it also accept nodes
// without one. Such a caller offers its nonce, and the listener decides whether it asks for a proof.
//
// # Two releases in one cluster
//
// Clusters are upgraded one node at a time, so this release works with each one since supported.Oldest.
// The handshake refuses a node of an earlier release, with the step to take: see version.go. Nodes ignore
// fields that they do not know. When a node has to know what another one understands, raise the version
// of the protocol:
//
//  1. Raise NewestVersion by one. Two nodes speak the highest version that both know.
//  2. Send new messages only if Version(hello) allows it.
//  3. All nodes read the log, whichever links they have. So a new kind of entry needs a format: see
//     store/format.go. From the announcement of that format on, refuse the nodes that do not know it, in
//     checkRelease, and end their links and snapshots.
//  4. When supported.Oldest rises, raise oldestVersion to the version of that release, and delete the
//     code for the versions below it. helloVersion stays.
package handshake

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/clock"
	"github.com/ha/doozer/proto"
)

// Timeout limits the wait for each answer of a node. A handshake waits up to four times: for TCP, TLS,
// the challenge and the hello.
const Timeout = 2 * time.Second

// ErrNoAnswer reports that a node was silent for the time Timeout.
var ErrNoAnswer = fmt.Errorf("no answer within %v", Timeout)

// WithTimeout returns a context for an exchange with one node. It ends when Timeout has passed since
// the latest step of Connect or Dial.
func WithTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return wait.WithStepLimit(ctx, Timeout, ErrNoAnswer)
}

// NoLink in the field Want of a hello asks for an answer alone, and not for a link.
const NoLink = "nobody"

// ErrRefused reports that one of two nodes refuses the other. A further attempt has the same result
// until an operator changes a setting.
var ErrRefused = errors.New("refused")

// Dial connects to the node at addr, sends it a hello, and returns its hello. The error wraps
// ErrRefused if one of the two nodes refuses the other.
func Dial(ctx context.Context, addr string, me *Identity, mine *proto.Hello) (*proto.Conn, *proto.Hello, error) {
	ctx, cancel := WithTimeout(ctx)
	defer cancel()
	began := time.Now()
	nc, err := me.Connect(ctx, addr)
	if err != nil {
		return nil, nil, err
	}

	conn := proto.NewConn(nc, proto.ConnConfig{})
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	hello, err := greet(conn, me, mine, func() { wait.NextStep(ctx) })
	if err != nil {
		if ctx.Err() != nil {
			err = ErrNoAnswer
		}
		conn.Close()
		return nil, nil, fmt.Errorf("%s: %w", addr, err)
	}
	wait.NextStep(ctx)
	me.Times.note(addr, began)
	return conn, hello, nil
}

// Ask returns the hello of the node at addr, and makes no link. The errors are those of Dial.
func (me *Identity) Ask(ctx context.Context, addr string) (*proto.Hello, error) {
	mine := me.Hello()
	mine.Want = NoLink
	if me.Superseded {
		mine.Offer = new(proto.Offer)
	}
	conn, hello, err := Dial(ctx, addr, me, mine)
	if err == nil {
		conn.Close()
	}
	return hello, err
}

// Connect dials addr, and uses TLS if this node does. A certificate that is not valid is a refusal,
// because it stays so until an operator replaces it.
func (me *Identity) Connect(ctx context.Context, addr string) (net.Conn, error) {
	nc, err := netenv.Dial(ctx, "tcp", addr)
	wait.NextStep(ctx)
	if err != nil || me.Keys == nil {
		return nc, err
	}
	if nc, err = me.Keys.Call(ctx, nc, addr); err == nil {
		wait.NextStep(ctx)
		return nc, nil
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		err = fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return nil, fmt.Errorf("%s: %w", addr, err)
}

// greet performs the caller's side of the handshake on conn, and returns the listener's hello. It calls
// challenged before the second round trip, which proves the secret.
func greet(conn *proto.Conn, me *Identity, mine *proto.Hello, challenged func()) (*proto.Hello, error) {
	switch {
	case !me.Secrets.Guarded():
	case me.acceptsUnproven():
		mine.OfferedNonce = access.Nonce()
	default:
		mine.Nonce = access.Nonce()
	}

	said, asked := encodeHello(mine), me.Clock.Elapsed()
	hello, challenge, err := requestPeer(conn, said)
	if err != nil {
		return nil, err
	}
	if me.Secrets.Guarded() && (len(hello.Nonce) > 0 || !me.acceptsUnproven()) {
		challenged()
		hello, err = proveSecret(conn, me, said, hello, challenge)
	} else {
		err = asRefusal(me.checkHello(hello))
	}
	if err == nil && mine.Want != NoLink {
		err = me.checkTree(hello)
	}
	if err != nil {
		return nil, err
	}
	me.Clock.Note(hello.Id, asked, clock.Answer{Wall: hello.Clock, Time: hello.Time})
	return hello, nil
}

// encodeHello returns a hello as it is sent.
func encodeHello(h *proto.Hello) []byte {
	b, _ := h.MarshalVT() // no field of a hello can fail to marshal
	return b
}

// IsExpected reports whether an error of Answer is part of normal operation. That is so if this node has
// closed the connection, because it is stopping or has found its cluster. It is also so if the sender of
// h wanted no link, and either is this node itself or has hung up.
func (me *Identity) IsExpected(h *proto.Hello, err error) bool {
	ended := errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe) || errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, syscall.EPIPE)
	return errors.Is(err, net.ErrClosed) || h.Want == NoLink && (ended || h.Id == me.ID && errors.Is(err, ErrItself))
}

// requestPeer sends a PEER request, and returns the hello in the response, decoded and as it was
// sent.
func requestPeer(conn *proto.Conn, value []byte) (*proto.Hello, []byte, error) {
	if err := conn.Queue(&proto.Request{Verb: proto.Request_PEER.Enum(), Value: value}); err != nil {
		return nil, nil, err
	}
	conn.Flush()

	var resp proto.Response
	if err := ReadMessage(conn, &resp); err != nil {
		return nil, nil, fmt.Errorf("the server at this address does not answer as a doozerd: %w", err)
	}
	if resp.ErrCode != nil {
		return nil, nil, refusalOf(&resp)
	}

	hello := new(proto.Hello)
	if err := hello.UnmarshalVT(resp.Value); err != nil {
		return nil, nil, fmt.Errorf("cannot decode the answer to hello: %w", err)
	}
	return hello, resp.Value, nil
}

// ReadMessage waits for the next frame, and decodes it into m.
func ReadMessage(conn *proto.Conn, m interface{ UnmarshalVT([]byte) error }) error {
	b, err := ReadFrame(conn)
	if err != nil {
		return err
	}
	return m.UnmarshalVT(b)
}

// ReadFrame waits for the next frame.
func ReadFrame(conn *proto.Conn) ([]byte, error) {
	for {
		if b, ok := conn.Next(); ok {
			return b, nil
		}
		if err := conn.Read(); err != nil {
			return nil, err
		}
	}
}

// asRefusal makes the reason for which this node refuses another one an ErrRefused. It returns nil
// for nil.
func asRefusal(why error) error {
	if why == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrRefused, why)
}

// remoteRefusal is the error by which the other node has refused this one.
type remoteRefusal struct {
	reason proto.Reason
	text   string
}

func (r *remoteRefusal) Error() string { return r.text }

func (r *remoteRefusal) Is(target error) bool {
	return target == ErrSecrets && r.reason == proto.ReasonSecretsDiffer
}

// refusalOf decodes the refusal in a response. The code OTHER adds nothing to its detail.
func refusalOf(resp *proto.Response) error {
	text := fmt.Sprintf("%.300s", resp.GetErrDetail())
	if resp.GetErrCode() != proto.Response_OTHER || text == "" {
		text = resp.GetErrCode().String() + ": " + text
	}
	return asRefusal(&remoteRefusal{resp.Cause(), text})
}

// encodeRefusal returns the response by which this node refuses another one.
func encodeRefusal(why error) *proto.Response {
	var reason proto.Reason
	if errors.Is(why, ErrSecrets) {
		reason = proto.ReasonSecretsDiffer
	}
	return proto.NewRefusal(proto.Response_OTHER, reason, why.Error())
}

// Answer answers the hello of a node that has connected. If there is a secret, that node first has to
// prove that it knows it. If Answer refuses the node, it sends the reason, or a hello that shows the
// reason.
func Answer(conn *proto.Conn, req *proto.Request, me *Identity) (*proto.Hello, error) {
	hello := new(proto.Hello)
	err := hello.UnmarshalVT(req.Value)
	mine := me.Hello()
	if err == nil && me.Keys != nil {
		err = me.Keys.Node(conn.TLS())
	}
	if err == nil {
		err = me.admitCaller(conn, req, hello, mine)
	}
	if err == nil {
		err = me.checkHello(hello)
	}
	if err == nil && hello.Want != NoLink {
		err = cmp.Or(me.checkTree(hello), me.checkUsers(hello))
	}

	// A caller that has dialed itself or a member of another cluster also gets a hello, from which it can
	// detect that.
	answer := new(proto.Response)
	if err == nil || errors.Is(err, ErrItself) && hello.Want == NoLink || errors.Is(err, ErrOtherCluster) {
		answer.Value = encodeHello(mine)
	} else {
		answer = encodeRefusal(err)
	}
	return hello, cmp.Or(err, Respond(conn, req, answer))
}

// Respond answers a request. It returns when the answer is written to the socket, since the caller may
// close the connection then.
func Respond(conn *proto.Conn, req *proto.Request, resp *proto.Response) error {
	flags := int32(proto.Response_VALID | proto.Response_DONE)
	resp.Tag, resp.Flags = req.Tag, &flags
	if err := conn.Queue(resp); err != nil {
		return err
	}
	return conn.Drain()
}

// proveSecret continues after the challenge of a listener, if this node is the caller. It returns
// the hello of the listener.
func proveSecret(
	conn *proto.Conn,
	me *Identity,
	said []byte,
	asked *proto.Hello,
	challenge []byte,
) (*proto.Hello, error) {
	switch err := me.checkVersion(asked); { // send no proof to a node that this node refuses
	case err != nil:
		return nil, asRefusal(err)
	case len(asked.Nonce) != access.NonceLen:
		return nil, asRefusal(fmt.Errorf("%w: this node has a secret, but the other node has none", ErrSecrets))
	case asked.Id == me.ID:
		return nil, asRefusal(ErrItself)
	}

	proofs := me.Secrets.Proofs(access.Caller, said, challenge)
	hello, _, err := requestPeer(conn, encodeHello(&proto.Hello{Proof: proofs[0], Proofs: proofs[1:]}))
	if err != nil {
		return nil, err
	}

	proof := hello.Proof
	hello.Proof = nil // the proof was computed over the hello without this field
	if !me.Secrets.Proves(proof, access.Listener, said, challenge, encodeHello(hello)) {
		return nil, asRefusal(fmt.Errorf("%w: the other node does not know this node's secret", ErrSecrets))
	}
	return hello, asRefusal(me.checkHello(hello))
}

// admitCaller has a caller prove that it knows the secret, and puts this node's proof into its own
// hello. No proof is needed if this node has no secret, or if the caller has none and acceptsUnproven is
// true.
func (me *Identity) admitCaller(conn *proto.Conn, req *proto.Request, h, mine *proto.Hello) error {
	if err := me.checkVersion(h); err != nil {
		return err
	}
	guarded, nonce := me.Secrets.Guarded(), h.Nonce
	if len(nonce) == 0 {
		nonce = h.OfferedNonce
	}

	switch {
	case !guarded && len(h.Nonce) > 0:
		return fmt.Errorf("%w: %.100q has one, %q has none", ErrSecrets, h.Addr, me.Addr)
	case !guarded, len(nonce) == 0 && me.acceptsUnproven():
		me.completeAnswer(mine, h)
		return nil
	case len(nonce) != access.NonceLen:
		return fmt.Errorf("%w: %.100q has none, %q has one", ErrSecrets, h.Addr, me.Addr)
	}

	ask := &proto.Hello{Id: me.ID, Nonce: access.Nonce()}
	me.writeVersions(ask)
	challenge := encodeHello(ask)
	proofs, err := challengeCaller(conn, req, challenge)
	if err != nil {
		return fmt.Errorf("%.100q gave no proof that it knows the secret: %w", h.Addr, err)
	}

	key := me.Secrets.KeyOf(proofs, access.Caller, req.Value, challenge)
	if key == nil {
		return fmt.Errorf("%w: %.100q does not know the secret of %q", ErrSecrets, h.Addr, me.Addr)
	}

	me.completeAnswer(mine, h)
	mine.Proof = key.Proof(access.Listener, req.Value, challenge, encodeHello(mine))
	return nil
}

// challengeCaller sends a challenge to a caller, and waits a short time for its proofs: one for
// each secret that it knows.
func challengeCaller(conn *proto.Conn, req *proto.Request, challenge []byte) (proofs [][]byte, err error) {
	if err := Respond(conn, req, &proto.Response{Value: challenge}); err != nil {
		return nil, err
	}

	if err := conn.SetReadDeadline(time.Now().Add(Timeout)); err != nil {
		return nil, err
	}
	var second proto.Request
	if err := ReadMessage(conn, &second); err != nil {
		return nil, err
	}

	var h proto.Hello
	if err := h.UnmarshalVT(second.Value); err != nil {
		return nil, err
	}
	return append(h.Proofs, h.Proof), conn.SetReadDeadline(time.Time{})
}
