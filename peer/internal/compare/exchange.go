package compare

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Verb is the request verb of all messages of a round. The messages follow a handshake with
// handshake.NoLink, and their values are JSON.
const Verb = proto.Request_STAT

// method is the version of the digest algorithm. Raise it whenever the result of digest changes.
const method = 1

// request asks for a digest.
type request struct {
	Method  int    `json:"method"`
	Cluster string `json:"cluster"`
	Rev     int64  `json:"rev"`
}

// answerTime is how long a leader waits for digests. It allows for a handshake on a slow network, and
// for computing a digest on a slow machine.
func answerTime(v store.View) time.Duration {
	return 4*handshake.Timeout + 3*burstRatio*workFor(v.Totals())
}

// leadRound compares a view of this node with the trees of other nodes, and tells them the result.
func (c *Comparer) leadRound(ctx context.Context, v store.View, others []string) {
	c.noteStart()
	limited, cancel := context.WithTimeout(ctx, answerTime(v))
	defer cancel()
	members := registry.Members(v)
	ids := append(slices.Clone(others), c.me.ID)
	slices.Sort(ids)

	votes, conns := make([]vote, len(ids)), make([]*proto.Conn, len(ids))
	var calls sync.WaitGroup
	for i, id := range slices.Compact(ids) {
		node := proto.NodeName{ID: id, Addr: registry.Addr(v, id)}
		if node.Addr == "" {
			continue
		}
		calls.Go(func() {
			var got answer
			var err error
			if id == c.me.ID {
				var sum uint32
				sum, err = pacedDigest(limited, v)
				got = c.answerWith(sum)
			} else {
				conns[i], got, err = c.askDigest(limited, node, request{method, recovery.ClusterOf(v), v.Applied()})
			}
			if err != nil {
				c.log.Debug("got no digest of a tree", "addr", node.Addr, "err", err)
				return
			}
			votes[i] = vote{node, slices.Contains(members, id), got}
		})
	}
	calls.Wait()

	r := round{v.Applied(), len(members)/2 + 1, slices.DeleteFunc(votes, func(v vote) bool { return v.ID == "" })}
	c.noteRound(r)
	for _, conn := range conns {
		if conn != nil {
			calls.Go(func() { c.tellRound(conn, r) })
		}
	}
	calls.Wait()
}

// askDigest returns a node's digest, and the connection on which that node waits for the result.
func (c *Comparer) askDigest(ctx context.Context, node proto.NodeName, req request) (*proto.Conn, answer, error) {
	mine := c.me.Hello()
	mine.Want = handshake.NoLink
	conn, hello, err := handshake.Dial(ctx, node.Addr, c.me, mine)
	if err != nil {
		return nil, answer{}, err
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	var got answer
	if hello.Id != node.ID {
		err = errors.New("another node answers at this address")
	} else if err = send(conn, req); err == nil {
		err = receive(conn, &got)
	}
	if err != nil {
		conn.Close()
		return nil, answer{}, err
	}
	return conn, got, nil
}

// tellRound sends the result of a round, and closes the connection.
func (c *Comparer) tellRound(conn *proto.Conn, r round) {
	defer conn.Close()
	defer time.AfterFunc(handshake.Timeout, func() { conn.Close() }).Stop()
	if err := send(conn, r); err != nil {
		c.log.Debug("cannot send the digests of the trees", "to", conn.RemoteAddr(), "err", err)
	}
}

// Answer takes part in the round of another node. first is the value of its first message.
func (c *Comparer) Answer(ctx context.Context, conn *proto.Conn, first []byte) error {
	ctx, cancel := context.WithTimeout(ctx, answerTime(c.st.View())+handshake.Timeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	var req request
	if err := json.Unmarshal(first, &req); err != nil {
		return fmt.Errorf("read the request: %w", err)
	}
	sum, err := c.digestFor(ctx, req)
	if err != nil {
		return err
	}
	if err := send(conn, c.answerWith(sum)); err != nil {
		return fmt.Errorf("send the digest: %w", err)
	}

	var r round
	if err := receive(conn, &r); err != nil {
		return fmt.Errorf("read the result: %w", err)
	}
	c.noteRound(r)
	return nil
}

// digestFor returns the digest that a request asks for, or why this node has none.
func (c *Comparer) digestFor(ctx context.Context, req request) (uint32, error) {
	switch {
	case req.Method != method:
		return 0, fmt.Errorf("the digest method %d is unknown", req.Method)
	case req.Cluster != recovery.ClusterOf(c.st.View()):
		return 0, handshake.ErrOtherCluster
	case req.Rev < c.first:
		return 0, fmt.Errorf("revision %d is from before this node's start", req.Rev)
	}
	select {
	case c.digests <- struct{}{}:
		defer func() { <-c.digests }()
	default:
		return 0, errors.New("too many tree comparisons are in progress")
	}

	if err := c.st.Await(ctx, req.Rev); err != nil {
		return 0, fmt.Errorf("wait for revision %d: %w", req.Rev, err)
	}
	v, err := c.st.At(req.Rev)
	if err != nil {
		return 0, err
	}
	c.noteStart()
	return pacedDigest(ctx, v)
}

func send(conn *proto.Conn, message any) error {
	value, err := json.Marshal(message)
	if err != nil {
		return err
	}
	if err := conn.Queue(&proto.Request{Verb: Verb.Enum(), Value: value}); err != nil {
		return err
	}
	return conn.Drain()
}

func receive(conn *proto.Conn, message any) error {
	var frame proto.Request
	if err := handshake.ReadMessage(conn, &frame); err != nil {
		return err
	}
	return json.Unmarshal(frame.Value, message)
}
