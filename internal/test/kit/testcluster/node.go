package testcluster

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/freeaddr"
)

// Node is a doozerd that serves.
type Node struct {
	*Process
	Addr string
	Web  string // the page's URL, or "none"
	ID   string
}

var servesLine = regexp.MustCompile(`msg="doozerd serves" addr=(\S+) web=(\S+) .*node=(\S+)`)

// Node returns the node that a doozerd has become, or nil if it does not serve yet.
func (p *Process) Node() *Node {
	if n := p.node.Load(); n != nil {
		return n
	}
	m := servesLine.FindStringSubmatch(p.Stderr.String())
	if m == nil {
		return nil
	}
	p.node.CompareAndSwap(nil, &Node{Process: p, Addr: m[1], Web: m[2], ID: m[3]})
	return p.node.Load()
}

// AwaitNode waits until a doozerd serves.
func (p *Process) AwaitNode(ctx context.Context) (*Node, error) {
	err := p.Await(ctx, "it serves", func() bool { return p.Node() != nil })
	return p.Node(), err
}

// Dial connects to this node and no other. It presents the secret that the node has in its
// environment. A busy machine can use up the time of one attempt to connect, so Dial waits until
// the node answers, the node ends, or ctx ends.
func (n *Node) Dial(ctx context.Context) (*client.Client, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-n.ended:
			cancel()
		case <-ctx.Done():
		}
	}()
	return client.Config{Pinned: true, Patient: true, Secret: access.Presented(n.getenv)}.Dial(ctx, n.Addr)
}

func (n *Node) getenv(name string) (value string) {
	for _, variable := range slices.Backward(n.Cmd.Environ()) { // the last one counts
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}

// StartMembers starts a cluster of n nodes, and returns when all are members. The function start
// starts the i-th node. It adds flags to those that all nodes have: the first node gets none, and
// the others attach to it.
func StartMembers(ctx context.Context, n int, start func(i int, flags ...string) (*Node, error)) ([]*Node, error) {
	first, err := start(0)
	if err != nil {
		return nil, err
	}

	c, err := first.Dial(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()

	nodes := []*Node{first}
	for i := 1; i < n; i++ {
		if err := createFile(ctx, c, ctl.SlotFile(strconv.Itoa(i)), nil); err != nil {
			return nil, err
		}
		node, err := start(i, "-a", first.Addr)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, node)
	}
	return nodes, AwaitMembers(ctx, c, nodes...)
}

// AwaitMembers waits until nodes are members that take writes.
func AwaitMembers(ctx context.Context, c *client.Client, nodes ...*Node) error {
	for _, n := range nodes {
		var failure error // the last one, since a cluster that forms may refuse requests for a while
		err := n.Await(ctx, "it is a member", func() bool {
			var writable []byte
			writable, _, failure = c.Get(ctx, ctl.NodeFile(n.ID, ctl.Writable))
			return string(writable) == "true"
		})
		if err != nil {
			return errors.Join(err, failure)
		}
	}
	return nil
}

// SlotOf returns the path of the slot that contains a node's id, or "" if there is none. It is an
// error if two slots contain it.
func SlotOf(ctx context.Context, c *client.Client, id string) (slot string, err error) {
	f, err := findSlot(ctx, c, id)
	return f.Path, err
}

// FreeSlot empties the slot that contains a node's id, if there is one, so that another node can
// take it. It never empties a slot that another node has taken meanwhile.
func FreeSlot(ctx context.Context, c *client.Client, id string) error {
	for {
		slot, err := findSlot(ctx, c, id)
		if err != nil || slot.Path == "" {
			return err
		}
		if _, err = c.Set(ctx, slot.Path, slot.Rev, nil); !errors.Is(err, client.ErrRevMismatch) {
			return err
		}
	}
}

// findSlot returns the slot that contains a node's id, or the zero value if there is none.
func findSlot(ctx context.Context, c *client.Client, id string) (slot client.File, err error) {
	for f, err := range c.Walk(ctx, ctl.Slots+"/*") {
		switch {
		case err != nil:
			return client.File{}, fmt.Errorf("looking for the slot of %s: %w", id, err)
		case string(f.Value) != id:
		case slot.Path != "":
			return client.File{}, fmt.Errorf("%s and %s both contain %s", slot.Path, f.Path, id)
		default:
			slot = f
		}
	}
	return slot, nil
}

// FreeAddrs returns an address for each host, at which no program listens. See freeaddr.Reserve.
func FreeAddrs(hosts ...string) (addrs []string, err error) { return freeaddr.Reserve(hosts...) }

// FreeAddr returns an address of 127.0.0.1 at which no program listens. See freeaddr.Reserve.
func FreeAddr() (string, error) {
	addrs, err := FreeAddrs("127.0.0.1")
	if err != nil {
		return "", err
	}
	return addrs[0], nil
}
