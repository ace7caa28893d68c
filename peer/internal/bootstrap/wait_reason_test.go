package bootstrap

import (
	"errors"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
)

// The id of one journal is a part of the address of another one, and of a word.
func TestWaitNamesNodesOfJournals(t *testing.T) {
	r := waitReason{
		Obstacle: recovery.Obstacle{Lacks: &recovery.Shortage{
			Group: recovery.JournalGroup{"A", "B", "C", "s"}, Missing: []string{"A", "C"}, Running: []string{"s"},
		}},
		hosts: map[string]string{"A": "DB:1", "B": "b:1", "s": "d:1"},
	}
	r.addRound([]seedReply{{Addr: "DB:1", Problem: errors.New("timeout")}, {Addr: "b:1", Answered: true}})
	assert.Equal(t, "a majority of the journals A, B, C, s; missing: DB:1 (A), C; "+
		"in use by a node that still runs: d:1 (s); no answer from DB:1: timeout", r.describe().For)
}

func TestCauseAndCommandsOfWait(t *testing.T) {
	rivals := []recovery.Reply{{Addr: "x:1", Quorum: true, State: recovery.State{Cluster: "K"}}}
	early := []seedReply{answerOf("A", proto.Stage_NONE, recovery.State{Root: "R", Cluster: "R", Rev: 5})}
	lost := recovery.Obstacle{Lacks: new(recovery.Shortage), CanForce: true}
	for _, c := range []struct {
		reason   waitReason
		cause    proto.Reason
		commands []string
	}{
		{reasonAfter(errors.New("a decision: only words")), proto.ReasonWaiting, nil},
		{waitReason{Obstacle: lost, command: "d"}, proto.ReasonWaiting, []string{"d -force-quorum -supersede"}},
		{waitReason{Obstacle: lost, command: "d", drill: true}, proto.ReasonWaiting, []string{"d -force-quorum"}},
		{reasonAfter(errMoreOffers), proto.ReasonStarting, nil},
		{waitReason{Obstacle: decideNext(ownState{id: "A1"}, 1, early, early).Obstacle}, proto.ReasonNeedsDecision, nil},
		{waitReason{Obstacle: recovery.Obstacle{Rivals: rivals}, command: "d", noJournal: true}, proto.ReasonConflict, nil},
		{
			waitReason{Obstacle: recovery.Obstacle{Rivals: rivals, Lacks: new(recovery.Shortage), CanForce: true},
				command: "d"},
			proto.ReasonConflict, []string{"d -follow K", "d -force-quorum"},
		},
	} {
		got := c.reason.describe()
		assert.Equal(t, c.cause, got.Cause, got.For)
		assert.Equal(t, c.commands, got.Commands, got.For)
		for _, command := range got.Commands {
			assert.T(t, strings.Contains(got.For, command), got.For)
		}
	}
}

func TestRefusalHasCauseOfWait(t *testing.T) { synctest.Test(t, testRefusalHasCauseOfWait) }

func testRefusalHasCauseOfWait(t *testing.T) {
	s := &seeker{cfg: &Config{Log: slog.New(slog.DiscardHandler), WhyWaiting: func() string { return "any words" }}}
	s.me.Store(&handshake.Identity{Secrets: access.Open()})
	s.logWait(proto.Wait{Cause: proto.ReasonConflict})
	near, far := net.Pipe()
	conn := proto.NewConn(near, proto.ConnConfig{})
	defer conn.Close()
	go s.serveConn(t.Context(), far, new(askers).admit(func() {}))

	for verb, want := range map[proto.Request_Verb]string{
		proto.Request_STATUS: "CONFLICT", proto.Request_GET: "NO_TREE",
	} {
		assert.Equal(t, nil, conn.Queue(&proto.Request{Verb: &verb}))
		conn.Flush()
		var got proto.Response
		assert.Equal(t, nil, handshake.ReadMessage(conn, &got))
		assert.Equal(t, want, got.GetReason(), verb)
	}
}

func TestChangingReasonDoesNotFloodLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s := &seeker{cfg: &Config{Log: slog.New(slog.NewTextHandler(&log, nil))}}
		for i := range 100 {
			s.logWait(proto.Wait{For: strconv.Itoa(i)})
		}
		assert.Equal(t, maxLogLines, strings.Count(log.String(), "\n"))
		assert.Equal(t, "99", s.latestWait().For)
		time.Sleep(logEvery)
		s.logWait(s.latestWait())
		assert.T(t, strings.HasSuffix(log.String(), "=99\n"), log.String())
	})
}
