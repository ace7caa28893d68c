package bootstrap

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// TestFounderTakesWhatWasOffered: the decision to continue a cluster holds for the state that a
// node offered, and for later ones of the same cluster. Meanwhile the node may have got another
// tree. The founder does not continue from that.
func TestFounderTakesWhatWasOffered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := netenv.With(t.Context(), new(memnet.Network))
		members := foundersOf("A", "B")
		st := foundAt(t, 1000, members).Store
		set(t, st, "/user", "older")
		older := copyOf(t, st)
		set(t, st, "/user", "offered")
		offered := copyOf(t, st)
		set(t, st, "/user", "later")
		successor := continueAt(t, offered.View(), 1_000_000, members).Store
		mark(t, successor)

		for name, c := range map[string]struct {
			sent *store.Store
			want string // the value in the tree of the recovered cluster; "": there is none
		}{
			"the same state":                     {offered, "offered"},
			"a later one":                        {st, "later"},
			"an older one":                       {older, ""},
			"that of a successor":                {successor, ""},
			"that of another cluster, and later": {foundAt(t, 2_000_000, members).Store, ""},
		} {
			for _, own := range []bool{true, false} { // whether the founder itself offered the state
				founder, source := newSeeker("A"), newSeeker("B")
				round := []seedReply{founder.ownReply("a:1"), source.ownReply(source.serve(ctx, t))}
				from := round[1]
				if own {
					from, source = round[0], founder
				}

				founder.reader.current, source.reader.current = &offer{tree: older}, &offer{tree: c.sent}
				source.offered.Store(c.sent)
				next := &recovery.RecoveredCluster{
					From:    recovery.Reply{Addr: from.Addr, ID: from.ID, State: recovery.StateOf(offered.View())},
					Members: map[string]string{"A": round[0].ID, "B": round[1].ID},
				}

				o, err := founder.continueCluster(ctx, next, round)
				if c.want == "" {
					assert.T(t, err != nil && strings.Contains(err.Error(), "offers has changed during the recovery"),
						name, own, err)
					continue
				}
				assert.Equal(t, nil, err, name, own)
				assert.Equal(t, c.want, valueOf(o.Store.View(), "/user"), name, own)
			}
		}
	})
}

// copyOf returns a copy of a tree that does not change with it.
func copyOf(t *testing.T, st *store.Store) *store.Store {
	v := st.View()
	copied, err := store.Restore(store.Config{}, v.Applied(), v.Rev(), treeOf(v).files)
	assert.Equal(t, nil, err)
	return copied
}

// newSeeker returns a node without a tree, next to a journal.
func newSeeker(journal string) *seeker {
	cfg := &Config{Log: slog.New(slog.DiscardHandler)}
	s := &seeker{cfg: cfg, callers: newCallers(), copies: snapshot.NewCopies(func() int64 { return 1 })}
	s.reader = &offerReader{cfg: cfg, cluster: "c", wake: s.callers.wake}
	s.journal.Store(&journal)
	s.me.Store(&handshake.Identity{
		ID:      handshake.NewID(),
		Cluster: "c",
		Release: "v1",
		Alpha:   512,
		Addr:    strings.ToLower(journal) + ":1",
		Journal: journal,
		Secrets: access.Open(),
		Stage:   proto.Stage_TAKING,
		Offer:   func(*proto.Hello) *proto.Offer { return &proto.Offer{State: new(proto.TreeState)} },
	})
	return s
}

// serve lets a node answer others on the network of ctx until the test ends, and returns its
// address.
func (s *seeker) serve(ctx context.Context, t *testing.T) string {
	l, err := netenv.Listen(ctx, "127.0.0.1:0")
	must(t, err)
	handoff := proto.NewHandoffListener(l)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.answerOthers(ctx, handoff)
	}()
	t.Cleanup(func() {
		handoff.Close()
		<-ended
	})
	return l.Addr().String()
}

func TestRecoveryAfterFaultIsNoPlainRestart(t *testing.T) {
	assert.T(t, isPlainRestart(new(recovery.RecoveredCluster)))
	for _, next := range []recovery.RecoveredCluster{
		{Forced: true}, {MayLack: true}, {Back: []recovery.Reply{{}}}, {From: recovery.Reply{HasTree: true}},
	} {
		assert.T(t, !isPlainRestart(&next), next)
	}
}
