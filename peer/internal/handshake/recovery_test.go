package handshake

import (
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// nodeOf returns a node with the tree of a cluster, in which recovery may be on.
func nodeOf(t *testing.T, cluster string, recovers bool) *Identity {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	files := []string{ctl.ID}
	if recovers {
		files = append(files, ctl.Journals)
	}

	for i, path := range files {
		m, err := store.EncodeSet(path, []byte(cluster), store.Missing)
		assert.Equal(t, nil, err)
		st.Apply([]store.Entry{{Seqn: int64(i + 1), Mutation: m}}, int64(i+1), nil)
	}

	return &Identity{
		ID:      NewID(),
		Cluster: "c",
		Alpha:   512,
		Addr:    "127.0.0.1:1",
		Release: "v1.11.0",
		Secrets: access.Open(),
		Tree:    st.View,
	}
}

// ask has one node call another. It returns the answer, and the errors at both ends. The test
// must run in virtual time, because a stall of the machine can outlast Timeout.
func ask(t *testing.T, caller, listener *Identity, mine *proto.Hello) (answer *proto.Hello, called, answered error) {
	ctx := netenv.With(t.Context(), new(memnet.Network))
	l, err := netenv.Listen(ctx, "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer l.Close()
	done := make(chan error, 1)
	go func() {
		nc, err := l.Accept()
		if err != nil {
			done <- err
			return
		}
		conn := proto.NewConn(nc, proto.ConnConfig{})
		defer conn.Close()
		b, err := ReadFrame(conn)
		var req proto.Request
		if err = errors.Join(err, req.UnmarshalVT(b)); err == nil {
			_, err = Answer(conn, &req, listener)
		}
		done <- err
	}()

	conn, answer, called := Dial(ctx, l.Addr().String(), caller, mine)
	if conn != nil {
		conn.Close()
	}
	return answer, called, <-done
}

// A node that looks for its cluster ends its questions when other answers suffice. The log need not
// mention that.
func TestQuestionEndsEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secrets, err := access.New("secret", "")
		assert.Equal(t, nil, err)
		for want, expected := range map[string]bool{NoLink: true, "": false} {
			me, caller := nodeOf(t, "A", false), nodeOf(t, "A", false)
			me.Secrets, caller.Secrets = secrets, secrets
			near, far := net.Pipe()
			hello := caller.Hello()
			hello.Want, hello.Nonce = want, access.Nonce()
			value, err := hello.MarshalVT()
			assert.Equal(t, nil, err)
			go func() {
				caller := proto.NewConn(near, proto.ConnConfig{})
				defer caller.Close()
				if _, err := ReadFrame(caller); err != nil { // the challenge
					t.Error(err)
				}
			}()

			conn := proto.NewConn(far, proto.ConnConfig{})
			got, err := Answer(conn, &proto.Request{Value: value}, me)
			assert.NotEqual(t, nil, err)
			assert.Equal(t, expected, me.IsExpected(got, err), err)
			assert.T(t, me.IsExpected(got, fmt.Errorf("read: %w", net.ErrClosed)))
			conn.Close()
		}
	})
}

// Members of two clusters that continue the same one do not link, but they answer each other's
// questions.
func TestNoLinkBetweenRecoveredClusters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, secret := range []string{"", "x"} {
			a, b, again := nodeOf(t, "ONE", true), nodeOf(t, "TWO", true), nodeOf(t, "ONE", true)
			for _, n := range []*Identity{a, b, again} {
				var err error
				n.Secrets, err = access.New(secret, "")
				assert.Equal(t, nil, err)
			}
			_, called, answered := ask(t, a, b, a.Hello())
			assert.T(t, errors.Is(called, ErrOtherCluster), called)
			assert.T(t, errors.Is(answered, ErrOtherCluster), answered)
			question := a.Hello()
			question.Want = NoLink
			_, called, answered = ask(t, a, b, question)
			assert.Equal(t, [2]error{}, [2]error{called, answered})
			_, called, answered = ask(t, a, again, a.Hello())
			assert.Equal(t, [2]error{}, [2]error{called, answered})
		}
	})
}

// Only questions get an offer.
func TestOffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, secret := range []string{"", "x"} {
			a, b := nodeOf(t, "ONE", true), nodeOf(t, "ONE", true)
			var err error
			a.Secrets, err = access.New(secret, "")
			assert.Equal(t, nil, err)
			b.Secrets = a.Secrets
			b.Offer = func(asker *proto.Hello) *proto.Offer {
				return &proto.Offer{Member: asker.Id == a.ID, Highest: 7}
			}
			question := a.Hello()
			question.Want = NoLink
			answer, called, _ := ask(t, a, b, question)
			assert.Equal(t, nil, called)
			assert.T(t, answer.Offer.Member)
			assert.Equal(t, int64(7), answer.Offer.Highest)
			answer, called, _ = ask(t, a, b, a.Hello())
			assert.Equal(t, nil, called)
			assert.T(t, answer.Offer == nil)
		}
	})
}

func TestStateOnTheWire(t *testing.T) {
	s := recovery.State{Root: "A", Cluster: "B", First: 3, Rev: 4, Groups: []recovery.JournalGroup{{"x", "y"}, {"z"}}}
	assert.Equal(t, s, DecodeState(EncodeState(s)))
	s.Fast, s.Saved = true, map[string]int64{"y": 3, "z": 2}
	assert.Equal(t, s, DecodeState(EncodeState(s)))
	assert.Equal(t, recovery.State{}, DecodeState(nil))
}
