package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// withKeys has a node speak TLS.
func withKeys(t *testing.T, files secure.Files, cfg Config) Config {
	t.Helper()
	keys, err := secure.Open(files)
	assert.Equal(t, nil, err)
	cfg.Keys = keys
	return cfg
}

func dialTLS(t *testing.T, r *running, cfg client.Config) *client.Client {
	t.Helper()
	cfg.DialContext = virtual.Dialer(t)
	c, err := cfg.Dial(t.Context(), r.Started.Addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// Nodes with certificates of one authority form a cluster, which outlives a member. Writes are
// passed on in it, and trees sent. A client finds the next node, and speaks TLS with that one, too.
//
// Promise: tls-protects-traffic
func TestSecureCluster(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ca := securetest.New(t, "ca")
		cfg := client.Config{TLS: client.Files{CA: ca.File()}}
		nodes := []*running{start(t, withKeys(t, ca.Node(t), testConfig()))}
		c := dialTLS(t, nodes[0], cfg)
		large := strings.Repeat("x", 1<<20)
		_, err := c.Set(t.Context(), "/large", client.Missing, []byte(large))
		assert.Equal(t, nil, err)

		for i := 1; i < 3; i++ {
			_, err := c.Set(t.Context(), ctl.SlotFile(fmt.Sprint(i)), client.Missing, nil)
			assert.Equal(t, nil, err)
			r := start(t, withKeys(t, ca.Node(t), testConfig(nodes[0].Started.Addr)))
			poll.Until(t, "it is a member", func() bool { return r.file(ctl.NodeFile(r.ID, ctl.Writable)) == "true" })
			nodes = append(nodes, r)
		}

		spare := dialTLS(t, start(t, withKeys(t, ca.Node(t), testConfig(nodes[1].Started.Addr))),
			client.Config{Pinned: true, TLS: cfg.TLS})
		nodes[0].kill(t)
		poll.Until(t, "the spare node passes writes on", func() bool { // the first one may have gone to the dead node
			_, err := spare.Set(t.Context(), "/spare", client.Clobber, nil)
			return err == nil
		})

		value, _, err := c.Get(t.Context(), "/large")
		assert.Equal(t, nil, err)
		assert.T(t, large == string(value))
		assert.NotEqual(t, nodes[0].Started.Addr, c.Addr())
	})
}

// attaches returns the reason why a node does not start.
func attaches(t *testing.T, cfg Config) string {
	t.Helper()
	cfg.Log, cfg.AttachTimeout = slog.New(slog.DiscardHandler), 500*time.Millisecond
	err := Run(virtual.Context(t), cfg)
	assert.NotEqual(t, nil, err)
	return err.Error()
}

// A node with TLS does not connect to a node without, or to one whose certificate is from another
// authority. The error and the other node's log say why.
func TestStrangersAndTLS(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ours, others := securetest.New(t, "ours"), securetest.New(t, "others")
		stranger := others.Node(t)
		guest := stranger
		guest.CA = ours.File()
		safe, plain := start(t, withKeys(t, ours.Node(t), testConfig())), start(t, testConfig())
		for _, c := range []struct {
			at     *running
			cfg    Config
			told   string
			logged string
		}{
			{safe, testConfig(), "refused: this node speaks TLS alone", "the connection is plain"},
			{
				plain,
				withKeys(t, ours.Node(t), testConfig()),
				"it speaks no TLS",
				"it begins as TLS does, but TLS is not enabled here",
			},
			{
				safe,
				withKeys(t, stranger, testConfig()),
				"refused: tls: failed to verify certificate: x509: certificate signed by unknown authority",
				"remote error: tls: ",
			},
		} {
			c.cfg.Attach = []string{c.at.Started.Addr}
			told := attaches(t, c.cfg)
			assert.T(t, strings.Contains(told, c.told), told)
			poll.Until(t, c.logged, func() bool { return c.at.logs.count(c.logged) > 0 })
		}
		_, err := secure.Open(guest)
		assert.NotEqual(t, nil, err) // others would not take it for a node
	})
}

// tlsNetwork dials with TLS. Unlike a node, it also uses files that have no valid certificate of a node.
type tlsNetwork struct {
	netenv.Env
	files secure.Files
}

func (n tlsNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	nc, err := n.Env.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return n.files.Call(ctx, nc, addr)
}

// A connection from another node has to show a node's certificate. Neither none nor a client's is
// accepted.
//
// Promise: nodes-need-certificates
func TestPeerNeedsCertificate(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ours, others := securetest.New(t, "ours"), securetest.New(t, "others")
		r := start(t, withKeys(t, ours.Node(t), testConfig()))
		stranger := others.Node(t)
		stranger.CA = ours.File()
		for want, files := range map[string]secure.Files{
			"none was shown":         {CA: ours.File()},
			"incompatible key usage": ours.Client(t),
			"unknown authority":      stranger,
		} {
			me := &handshake.Identity{
				ID:      handshake.NewID(),
				Release: "v1",
				Cluster: DefaultCluster,
				Alpha:   512,
				Addr:    "127.0.0.1:1",
				Secrets: access.Open(),
			}

			ctx := netenv.With(t.Context(), tlsNetwork{virtual.Network(t), files})
			_, _, err := handshake.Dial(ctx, r.Started.Addr, me, me.Hello())
			assert.T(t,
				errors.Is(err, handshake.ErrRefused) &&
					strings.Contains(err.Error(), "a node needs a certificate that is valid for server authentication: ") &&
					strings.Contains(err.Error(), want), err)
			poll.Until(t, "it is logged", func() bool { return r.logs.count(want) > 0 })
		}
	})
}

// A node whose certificate does not name its address does not start, because no other node could
// dial it.
func TestCertificateForAnotherAddress(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ca := securetest.New(t, "ca")
		cfg := withKeys(t, ca.Node(t), testConfig())
		cfg.Addr = "127.0.0.2:0"
		told := attaches(t, cfg)
		assert.T(t, strings.Contains(told, "not 127.0.0.2: the certificate has to name the host at which others dial this node"), told)
	})
}

// lateInput is a connection whose input has waited for a paused node.
type lateInput struct{ net.Conn }

func (lateInput) Silent() bool              { return false }
func (lateInput) SinceInput() time.Duration { return time.Minute }

// A queue of handshakes counts for the grace period like a slow member.
func TestQueuedHandshakesAreOverload(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := withKeys(t, securetest.New(t, "ca").Node(t), testConfig())
		n := start(t, cfg).Local.(*node)
		isSlow := func() bool {
			at, _ := n.Turn(t.Context())
			return at.HasSlow
		}
		assert.T(t, !isSlow())

		for range 40 {
			near, far := net.Pipe()
			conn, handshake := cfg.Keys.AcceptPage(lateInput{near}, false, time.Second)
			time.AfterFunc(20*time.Millisecond, func() { conn.Close() })
			go handshake()
			go tls.Client(far, &tls.Config{ServerName: "localhost"}).Handshake()
		}
		time.Sleep(10 * time.Millisecond)
		assert.T(t, isSlow())
		time.Sleep(20 * time.Millisecond)
		assert.T(t, !isSlow())
	})
}
