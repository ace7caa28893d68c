package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// node is a node, with the facts from the tree and from its own status.
type node struct {
	ID       string `json:"id"`
	Addr     string `json:"addr,omitempty"`
	Slot     string `json:"slot,omitempty"` // empty if the node is not a member
	Role     string `json:"role"`           // "member" or "follower"; "free" in the row of an empty slot
	Writable bool   `json:"writable"`
	Version  string `json:"version,omitempty"`
	Host     string `json:"hostname,omitempty"`
	Answers  bool   `json:"answers"`
	Applied  int64  `json:"applied"`       // the applied revision, from the node's status or else from the tree
	Lag      *int64 `json:"lag,omitempty"` // revisions behind the newest node; nil without an answer
	Error    string `json:"error,omitempty"`

	Says *client.Status `json:"says,omitempty"`

	inTree  ctl.Node
	journal string        // the id of the node's journal, or ""
	slow    bool          // most of the other members report this node as slow
	answer  time.Duration // the node's usual response time, as the nearest member measures it; 0 if unknown
}

// cluster has the state of all nodes.
type cluster struct {
	rev    int64 // the cluster's current revision, or 0 if unknown
	quorum error // the error of a linearizable read, or nil: see noQuorum
	nodes  []*node
	slots  []slot

	// Only surveyAll sets the following fields.
	addrsByID map[string][]string // the addresses that the user gave, by the id of their cluster
	isRemote  bool                // there is quorum, but most members cannot be reached from here
}

// slot is a seat for one voting member: a file in /ctl/cal that holds the member's id.
type slot struct {
	Name string
	ID   string // the id of the node in the slot, or "" if the slot is free
	rev  int64
}

// surveyNodes reads the list of nodes from the tree, and asks each node for its status. The last
// parameter limits the wait for a linearizable read. After that time, the list comes from the connected
// node's copy of the tree, which can be stale.
func surveyNodes(ctx context.Context, inv *subcmd.Invocation, fresh time.Duration) (*cluster, error) {
	c, cl := inv.Client, &cluster{}
	asking, cancel := inv.WithQuorumLimit(ctx, inv.Timeouts.Node, client.ErrNoQuorum)
	defer cancel()
	asked := make(chan struct{})
	go func() {
		defer close(asked)
		cl.rev, cl.quorum = c.Rev(asking)
		if cl.quorum != nil && asking.Err() != nil {
			cl.quorum = fmt.Errorf("no answer within %v: %w", inv.Timeouts.Node, client.ErrNoQuorum)
		}
	}()

	opt := client.Local()
	select {
	case <-asked:
		if cl.quorum == nil && cl.rev > 0 {
			opt = client.At(cl.rev)
		}
	case <-time.After(fresh):
	}

	if err := cl.readNodes(ctx, c, opt); err != nil {
		return nil, err
	}
	cl.askNodes(ctx, inv)
	<-asked
	cl.computeLag()
	cl.findSlowMembers()
	return cl, ctx.Err()
}

// readNodes reads the nodes and the slots from /ctl.
func (cl *cluster) readNodes(ctx context.Context, c *client.Client, opt client.ReadOption) error {
	of := func(id string) *node {
		n := cl.findNode(id)
		if n == nil {
			n = &node{ID: id, Role: "follower"}
			cl.nodes = append(cl.nodes, n)
		}
		return n
	}

	for f, err := range c.Walk(ctx, ctl.Slots+"/*", opt) {
		if err != nil {
			return err
		}
		s := slot{strings.TrimPrefix(f.Path, ctl.Slots+"/"), strings.TrimSpace(string(f.Value)), f.Rev}
		cl.slots = append(cl.slots, s)
		if s.ID != "" {
			n := of(s.ID)
			n.Slot, n.Role = s.Name, "member"
		}
	}

	for f, err := range c.Walk(ctx, ctl.Nodes+"/*/*", opt) {
		if err != nil {
			return err
		}
		id, entry := ctl.CutNodeFile(f.Path)
		of(id).setEntry(entry, string(f.Value))
	}
	return nil
}

// setEntry sets the field for an entry of the node's directory.
func (n *node) setEntry(entry, value string) {
	t := &n.inTree
	t.Set(entry, value)
	if entry == ctl.Journal {
		n.journal = value
	}
	n.Addr, n.Host, n.Version, n.Applied, n.Writable = t.Addr, t.Hostname, t.Version, t.Applied, t.Writable
}

// findNode returns the node with an id, or nil.
func (cl *cluster) findNode(id string) *node {
	for _, n := range cl.nodes {
		if n.ID == id {
			return n
		}
	}
	return nil
}

// noQuorum returns why there is no quorum, or nil. It also returns an error if a majority does not
// answer, since a node with a read lease can still return a revision for a moment.
func (cl *cluster) noQuorum() error {
	members := cl.members()
	if cl.quorum == nil && !cl.isRemote && len(members) > 0 && countAlive(members) < len(members)/2+1 {
		return fmt.Errorf("too few members for a quorum: %w", client.ErrNoQuorum)
	}
	return cl.quorum
}

// members returns the nodes that have a vote. They have a slot and an address.
func (cl *cluster) members() (list []*node) {
	for _, n := range cl.nodes {
		if n.Slot != "" && n.Addr != "" {
			list = append(list, n)
		}
	}
	return list
}

// countAlive counts the nodes that answer.
func countAlive(nodes []*node) (count int) {
	for _, n := range nodes {
		if n.Answers {
			count++
		}
	}
	return count
}

// portLingers is how long the port of a killed node may still accept connections. Such a connection
// fails as if the node had no TLS, so askNodes retries after this time.
const portLingers = 500 * time.Millisecond

// askNodes asks all nodes for their status at the same time.
func (cl *cluster) askNodes(ctx context.Context, inv *subcmd.Invocation) {
	var wg sync.WaitGroup
	for _, n := range cl.nodes {
		wg.Go(func() {
			ctx, cancel := inv.WithProbeLimit(ctx)
			defer cancel()
			err := n.askStatus(ctx, inv)
			if errors.Is(err, secure.ErrNotTLS) && wait.Sleep(ctx, portLingers) {
				err = n.askStatus(ctx, inv)
			}
			var system syscall.Errno
			var dns *net.DNSError
			switch {
			case errors.As(err, &dns) && !errors.As(err, &system):
				n.Error = dns.Error()
			case err != nil && ctx.Err() != nil:
				n.Error = fmt.Sprintf("no answer within %v", inv.Timeouts.Node)
			case errors.As(err, &system):
				n.Error = system.Error() // omit the address, which the output already shows
			case err != nil:
				n.Error = cli.OneLine(err)
			}
		})
	}
	wg.Wait()
}

// computeLag computes how far each node is behind the highest revision that any node has applied.
// The cluster's revision is at least as high as that.
func (cl *cluster) computeLag() {
	highest := cl.rev
	for _, n := range cl.nodes {
		if n.Answers {
			highest = max(highest, n.Applied)
		}
	}

	for _, n := range cl.nodes {
		if n.Answers {
			n.Lag = new(highest - n.Applied)
		}
	}
	if cl.rev > 0 {
		cl.rev = highest
	}
}

// askStatus asks a node for its status.
func (n *node) askStatus(ctx context.Context, inv *subcmd.Invocation) error {
	switch {
	case !isID(n.ID):
		return errors.New("not an id")
	case n.Addr == "":
		return errors.New("it has no address")
	case n.Addr == ctl.UnknownAddr:
		return errors.New("it has not returned since the recovery")
	}

	c, err := inv.DialNode(ctx, n.Addr)
	if err != nil {
		return err
	}
	defer c.Close()

	says, err := c.Status(ctx)
	switch {
	case err != nil:
		return err
	case says.ID != n.ID:
		return errors.New("another node answers there: " + subcmd.QuotedWord(says.ID))
	}
	n.setStatus(says, inv.Timeouts.Silence)
	return nil
}

// setStatus notes the answer of a node.
func (n *node) setStatus(says *client.Status, silence time.Duration) {
	n.Says, n.Answers, n.Error = says, true, ""
	n.Applied, n.Version = says.Applied, says.Version
	n.Writable = says.Writable && hearsMajority(says, silence)
}

// ownJournal returns what a node says about its journal, or nil.
func (n *node) ownJournal() *proto.OwnJournal {
	if n.Says == nil || n.Says.Recovery == nil {
		return nil
	}
	return n.Says.Recovery.Own
}

// hearsMajority reports whether a node hears from a majority. Without that it cannot write.
func hearsMajority(says *client.Status, within time.Duration) bool {
	count := 0
	for _, m := range says.Members {
		if health.IsHeardWithin(m, within) {
			count++
		}
	}
	return count >= says.Quorum
}

// isID reports whether text has the form of a node's id.
func isID(id string) bool {
	odd := func(r rune) bool { return (r < 'A' || r > 'Z') && (r < '2' || r > '7') }
	return len(id) == 16 && !strings.ContainsFunc(id, odd)
}

// findSlowMembers records each member's response time, and whether the others consider it slow.
func (cl *cluster) findSlowMembers() {
	speeds := health.Speeds(cl.statuses()...)
	for _, n := range cl.members() {
		n.slow, n.answer = speeds[n.ID].Slow, speeds[n.ID].Answer
	}
}

// describeSlowMembers returns a line that names the slow members, or "".
func (cl *cluster) describeSlowMembers() string {
	var list []string
	for _, n := range cl.members() {
		if n.slow {
			list = append(list, n.Addr+", which answers in "+n.describeAnswer())
		}
	}
	if len(list) == 0 {
		return ""
	}
	return "slow: " + strings.Join(list, "; ") + "\n"
}

// describeAnswer returns how long a member usually takes to answer the others, rounded for people.
func (n *node) describeAnswer() string {
	if n.answer < 10*time.Millisecond {
		return n.answer.Round(100 * time.Microsecond).String()
	}
	return n.answer.Round(time.Millisecond).String()
}
