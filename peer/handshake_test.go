package peer

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/wire"
	"github.com/ha/doozer/proto"
)

func secrets(t *testing.T, rw, ro string) *access.Secrets {
	t.Helper()
	s, err := access.New(rw, ro)
	assert.Equal(t, nil, err)
	return s
}

// guardedConfig is a testConfig with a secret.
func guardedConfig(t *testing.T, rw, ro string) func(attach ...string) Config {
	return func(attach ...string) Config {
		cfg := testConfig(attach...)
		cfg.Secrets = secrets(t, rw, ro)
		return cfg
	}
}

// enter is dial with a secret.
func (r *running) enter(t *testing.T, secret string) *client.Client {
	t.Helper()
	c := r.dial(t)
	assert.Equal(t, nil, c.Access(t.Context(), secret))
	return c
}

// Nodes that know the secret are a cluster like any other. The node that a client asks decides what
// the client may do, even if it forwards the write. Values may be large.
func TestGuardedCluster(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		large := strings.Repeat("x", proto.MaxValue)
		cfg := guardedConfig(t, "rw", "ro")
		first := start(t, cfg())
		nodes := []*running{first, start(t, cfg(first.Started.Addr))}
		c := first.enter(t, "rw")
		_, err := c.Set(t.Context(), ctl.SlotFile("1"), client.Missing, nil)
		assert.Equal(t, nil, err)
		poll.Until(t, "the second is a member", func() bool {
			return nodes[1].file(ctl.NodeFile(nodes[1].ID, ctl.Writable)) == "true"
		})
		nodes = append(nodes, start(t, cfg(nodes[1].Started.Addr))) // no member

		for i, r := range nodes {
			path := fmt.Sprintf("/by/%d", i)
			_, err := r.enter(t, "rw").Set(t.Context(), path, client.Missing, []byte(large))
			assert.Equal(t, nil, err)
			value, _, err := first.enter(t, "ro").Get(t.Context(), path)
			assert.Equal(t, nil, err)
			assert.T(t, string(value) == large)
			_, err = r.enter(t, "ro").Set(t.Context(), path, client.Clobber, nil)
			assert.T(t, errors.Is(err, client.ErrOther), err)
			_, _, err = r.dial(t).Get(t.Context(), path)
			assert.T(t, errors.Is(err, client.ErrOther), err)
		}
		assert.Equal(t, 0, first.logs.count("refused a peer"))
	})
}

// Two nodes with different secrets, or of which one has none, do not attach to each other. Both
// operators can read why.
func TestSecretsDiffer(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for _, c := range []struct{ there, here, why string }{
			{"rw", "", "has none"},
			{"rw", "other", "does not know the secret of"},
			{"", "rw", "has none"},
		} {
			there := start(t, guardedConfig(t, c.there, "")())
			cfg := guardedConfig(t, c.here, "")(there.Started.Addr)
			cfg.Log, cfg.AttachTimeout = slog.New(slog.DiscardHandler), time.Hour // it does not try again
			err := Run(virtual.Context(t), cfg)
			assert.T(t, errors.Is(err, handshake.ErrRefused), err)
			assert.T(t, strings.Contains(err.Error(), "the secrets differ (DOOZER_RWSECRET)"), err)
			assert.T(t, strings.Contains(err.Error(), c.why), err)
			assert.T(t, !strings.Contains(err.Error(), "\n"), err)
			poll.Until(t, "it is logged", func() bool { return there.logs.count("refused a peer") == 1 })
			assert.Equal(t, 1, there.logs.count("the secrets differ"))
			assert.Equal(t, 1, there.logs.count(c.why))
			assert.Equal(t, int64(1), there.node.counts.WrongSecrets.Load())
			assert.Equal(t, []string{there.ID}, there.members())
		}
	})
}

// The secret that opens reads is none of peers' business.
func TestOtherReadSecret(t *testing.T) {
	first := start(t, guardedConfig(t, "rw", "ro")())
	start(t, guardedConfig(t, "rw", "other")(first.Started.Addr))
}

// visitor speaks the beginning of the peer protocol step by step.
type visitor struct {
	t    *testing.T
	conn *proto.Conn
}

func visit(t *testing.T, addr string) *visitor {
	t.Helper()
	nc, err := virtual.Dialer(t)(t.Context(), "tcp", addr)
	assert.Equal(t, nil, err)
	v := &visitor{t, proto.NewConn(nc, proto.ConnConfig{})}
	v.conn.SetReadDeadline(time.Now().Add(patience))
	t.Cleanup(func() { v.conn.Close() })
	return v
}

// say sends a PEER request, and returns the bytes of the hello in it.
func (v *visitor) say(h *proto.Hello) []byte {
	v.t.Helper()
	value, err := h.MarshalVT()
	assert.Equal(v.t, nil, err)
	assert.Equal(v.t, nil, v.conn.Queue(&proto.Request{Verb: proto.Request_PEER.Enum(), Value: value}))
	v.conn.Flush()
	return value
}

// hear takes an answer.
func (v *visitor) hear() (*proto.Hello, []byte, error) {
	v.t.Helper()
	b, err := handshake.ReadFrame(v.conn)
	assert.Equal(v.t, nil, err)
	return readHello(b)
}

// readHello returns the hello in a response, decoded and as it was sent.
func readHello(b []byte) (*proto.Hello, []byte, error) {
	var resp proto.Response
	if err := resp.UnmarshalVT(b); err != nil {
		return nil, nil, err
	}
	if resp.ErrCode != nil {
		return nil, nil, fmt.Errorf("%w: %s", handshake.ErrRefused, resp.GetErrDetail())
	}
	h := new(proto.Hello)
	return h, resp.Value, h.UnmarshalVT(resp.Value)
}

// turnedAway checks that the visitor learns that it does not know the secret, and nothing else.
func (v *visitor) turnedAway() {
	v.t.Helper()
	h, _, err := v.hear()
	assert.T(v.t, errors.Is(err, handshake.ErrRefused) && strings.Contains(err.Error(), "the secrets differ"), err, h)
	v.nothingMore()
}

func (v *visitor) nothingMore() {
	v.t.Helper()
	b, err := handshake.ReadFrame(v.conn)
	assert.T(v.t, err != nil, b)
	ended(v.t, v.conn)
}

// callerHello is the hello of a node that claims to know the secret.
func callerHello() *proto.Hello {
	me := &handshake.Identity{
		ID:      handshake.NewID(),
		Release: "v1",
		Cluster: DefaultCluster,
		Alpha:   512,
		Addr:    "127.0.0.1:1",
		Secrets: access.Open(),
	}
	h := me.Hello()
	h.Nonce = access.Nonce()
	return h
}

// unlinked checks that a node has no peer.
func unlinked(t *testing.T, r *running) {
	t.Helper()
	links := make(chan int, 1)
	assert.T(t, r.node.inbox.call(func(l *loop) { links <- len(l.remotes) }))
	assert.Equal(t, 0, <-links)
	assert.Equal(t, 0, r.logs.count("msg=linked"))
	assert.Equal(t, 0, r.logs.count("sent a snapshot"))
}

// An unknown program, or a node of a release without secrets, is refused before it learns anything.
// This holds whatever it asks for, and also if its hello has other errors.
//
// Promise: false-node-sees-nothing
func TestCallerWithoutSecret(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, guardedConfig(t, "rw", "ro")())
		for _, spoil := range []func(*proto.Hello){
			func(h *proto.Hello) {},
			func(h *proto.Hello) { h.Snapshot = true },
			func(h *proto.Hello) { h.Want = r.ID },
			func(h *proto.Hello) { h.Cluster, h.Alpha, h.Id = "other", 1, "none" },
			func(h *proto.Hello) { h.Nonce = []byte("short") },
			func(h *proto.Hello) { h.Proof = make([]byte, 32) },
		} {
			h := callerHello()
			h.Nonce = nil
			spoil(h)
			v := visit(t, r.Started.Addr)
			v.say(h)
			v.turnedAway()
		}
		unlinked(t, r)
	})
}

// A caller gets a challenge that does not describe the cluster. Without the right proof it gets
// nothing else: no link, and no snapshot.
func TestCallerWithoutProof(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, guardedConfig(t, "rw", "ro")())
		s, other := r.node.me.Secrets, secrets(t, "ro", "")
		for name, proof := range map[string]func(said, challenge []byte) []byte{
			"none":     func(said, challenge []byte) []byte { return nil },
			"zeros":    func(said, challenge []byte) []byte { return make([]byte, 32) },
			"cut":      func(said, challenge []byte) []byte { return s.Proof(access.Caller, said, challenge)[:31] },
			"one byte": func(said, challenge []byte) []byte { return s.Proof(access.Caller, said, challenge)[:1] },
			"longer": func(said, challenge []byte) []byte {
				return append(s.Proof(access.Caller, said, challenge), 0)
			},
			"of another": func(said, challenge []byte) []byte {
				return other.Proof(access.Caller, said, challenge)
			},
			"the listener's": func(said, challenge []byte) []byte { return s.Proof(access.Listener, said, challenge) },
			"of less":        func(said, challenge []byte) []byte { return s.Proof(access.Caller, said) },
			"of more": func(said, challenge []byte) []byte {
				return s.Proof(access.Caller, said, challenge, nil)
			},
			"turned round": func(said, challenge []byte) []byte { return s.Proof(access.Caller, challenge, said) },
			"the nonce":    func(said, challenge []byte) []byte { return challenge },
		} {
			for _, snapshot := range []bool{false, true} {
				h := callerHello()
				h.Snapshot = snapshot
				v := visit(t, r.Started.Addr)
				said := v.say(h)
				asked, challenge, err := v.hear()
				assert.Equal(t, nil, err, name)
				assert.Equal(t, access.NonceLen, len(asked.Nonce))
				assert.Equal(t, "", asked.Cluster+asked.Addr)
				assert.Equal(t, int64(0), asked.Alpha)
				assert.Equal(t, 0, len(asked.Proof))
				v.say(&proto.Hello{Proof: proof(said, challenge)})
				v.turnedAway()
			}
		}
		unlinked(t, r)
	})
}

// The other way round, the proof does let in, and the listener gives its own: else the tests above
// would prove nothing.
func TestCallerWithProof(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, guardedConfig(t, "rw", "ro")())
		s := r.node.me.Secrets
		v := visit(t, r.Started.Addr)
		said := v.say(callerHello())
		_, challenge, err := v.hear()
		assert.Equal(t, nil, err)
		v.say(&proto.Hello{Proof: s.Proof(access.Caller, said, challenge)})
		hello, _, err := v.hear()
		assert.Equal(t, nil, err)
		assert.Equal(t, r.ID, hello.Id)
		proof := hello.Proof
		hello.Proof = nil
		bare, err := hello.MarshalVT()
		assert.Equal(t, nil, err)
		assert.T(t, s.Proves(proof, access.Listener, said, challenge, bare))
		poll.Until(t, "the visitor is linked", func() bool { return r.logs.count("msg=linked") == 1 })
	})
}

// A caller that knows the secret learns which other setting differs.
func TestCallerWithProofOfAnotherCluster(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, guardedConfig(t, "rw", "ro")())
		v := visit(t, r.Started.Addr)
		h := callerHello()
		h.Cluster = "red"
		said := v.say(h)
		_, challenge, err := v.hear()
		assert.Equal(t, nil, err)
		v.say(&proto.Hello{Proof: r.node.me.Secrets.Proof(access.Caller, said, challenge)})
		_, _, err = v.hear()
		assert.T(t, err != nil && strings.Contains(err.Error(), `has "red"`), err)
		v.nothingMore()
	})
}

// Messages that come before the proof are not taken, nor do those after a wrong one count.
func TestMessagesBeforeTheProof(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, guardedConfig(t, "rw", "ro")())
		v := visit(t, r.Started.Addr)
		f, _ := wire.NextFrame([]consensus.Message{{Kind: consensus.Follow, Lo: 1}})
		value, err := callerHello().MarshalVT()
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, v.conn.Queue(&proto.Request{Verb: proto.Request_PEER.Enum(), Value: value}))
		assert.Equal(t, nil, v.conn.Queue(&f))
		assert.Equal(t, nil, v.conn.Queue(&f))
		v.conn.Flush()
		_, _, err = v.hear()
		assert.Equal(t, nil, err)
		_, _, err = v.hear()
		assert.T(t, errors.Is(err, handshake.ErrRefused), err)
		v.nothingMore()
		unlinked(t, r)
	})
}

// A caller that keeps its proof to itself is not waited for.
func TestSilentCaller(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, guardedConfig(t, "rw", "ro")())
		v := visit(t, r.Started.Addr)
		v.say(callerHello())
		_, _, err := v.hear()
		assert.Equal(t, nil, err)
		_, _, err = v.hear()
		assert.T(t, errors.Is(err, handshake.ErrRefused) && strings.Contains(err.Error(), "gave no proof"), err)
		v.nothingMore()
		unlinked(t, r)
	})
}

// A node of the next release, which speaks a version more, links as any other; one that gave up
// this one's does not.
func TestNextReleaseLinks(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, testConfig())
		_, err := stranger(t, r, handshake.NewID(), func(h *proto.Hello) { h.Newest = handshake.NewestVersion + 1 })
		assert.Equal(t, nil, err)
		_, err = stranger(t, r, handshake.NewID(), func(h *proto.Hello) {
			h.Version, h.Newest = handshake.NewestVersion+1, handshake.NewestVersion+2
		})
		assert.T(t, err != nil && strings.Contains(err.Error(), fmt.Sprint("speaks version ", handshake.NewestVersion+1)), err)
	})
}
