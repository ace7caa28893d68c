package admin

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
)

// MembersVerb is "doozer members".
var MembersVerb = subcmd.Verb{
	Name: "members", Args: "[add|remove|replace ...]", Max: 3, Formats: "json", GroupFlags: subcmd.AddReasonFlag,
	Brief: "list or change the voting members",
	Help: `Lists the voting members and their slots, or changes them, and waits until the
change is in effect:

  members add <slot>
      create a slot, and wait until a spare node, if any, has taken it
  members remove <member>
      remove a member and its journal from the quorum. Then stop the node.
      A node with a data directory that is only stopped keeps its slot
  members replace <member> [spare]
      atomically give a dead or live member's slot to a spare node: the
      named one, or the most up-to-date one

Name a node by its id, address or host name, and a member also by its slot.

    $ doozer members replace TODGJ74JPKBC2L4S
    slot 0: 6MSKHYCO3WEZ2U3L in place of TODGJ74JPKBC2L4S, at revision 49332
    $ doozer members
    SLOT  ID                ADDR            WRITES  ANSWERS
    0     6MSKHYCO3WEZ2U3L  127.0.0.1:8047  yes     yes

- "yes (slow: 9ms)" marks a member that answers much later than the others.
- add, and a change by address or host name, are safe to repeat, and then exit
  with 0. An unknown name without a dot or port exits with 22.
- Exit status 73: refused, because the cluster would lose quorum.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		var ch memberChange
		fs.BoolVar(&ch.force, "force", false, "proceed even if the cluster loses quorum")
		return ch.run
	},
	Complete: completeMembers,
}

func completeMembers(c *subcmd.Completing, args []string, _ string) []string {
	switch {
	case len(args) == 0:
		return []string{"add", "remove", "replace"}
	case len(args) == 1 && args[0] != "add":
		return completeSlot(c)
	}
	return nil
}

// run lists the members, or makes the change that args describe.
func (ch *memberChange) run(ctx context.Context, inv *subcmd.Invocation, args []string) (err error) {
	var change func(ctx context.Context, args []string) error
	switch {
	case len(args) == 0:
	case args[0] == "add" && len(args) == 2:
		change = ch.add
	case args[0] == "remove" && len(args) == 2:
		change = ch.remove
	case args[0] == "replace" && len(args) >= 2:
		change = ch.replace
	default:
		return subcmd.UsageError("usage: doozer members [add <slot> | remove <member> | replace <member> [spare]]")
	}

	ch.inv = inv
	for {
		ch.cluster, err = surveyNodes(ctx, inv, inv.Timeouts.Node)
		switch {
		case err != nil:
			return err
		case change == nil:
			return printMembers(inv, ch.cluster)
		case ch.quorum != nil:
			return ch.quorum
		}
		switch err := change(ctx, args[1:]); {
		case errors.Is(err, errNoMemberThere):
			inv.Report("the members are at %s", ch.listMemberAddrs())
			return inv.Printf("unchanged: no member is at %s\n", args[1])
		case !errors.Is(err, errSlotsChanged):
			return err
		}
	}
}

func printMembers(inv *subcmd.Invocation, cl *cluster) error {
	t := inv.NewTable("SLOT", "ID", "ADDR", "WRITES", "ANSWERS")
	for _, sl := range cl.slots {
		if sl.ID == "" {
			t.AddRow(&node{Slot: sl.Name, Role: "free"}, sl.Name, "free")
			continue
		}
		n := cl.findNode(sl.ID)
		writes, _, answers := answers(inv, n)
		if n.slow && n.Answers {
			answers += " (slow: " + n.describeAnswer() + ")"
		}
		t.AddRow(n, sl.Name, n.ID, n.Addr, writes, answers)
	}
	t.Print()
	return cl.quorum
}

// findSlot returns the slot with that name, or the slot of the node with that id, or nil.
func (cl *cluster) findSlot(word string) *slot {
	word = strings.TrimPrefix(word, ctl.Slots+"/")
	for _, sl := range cl.slots {
		if sl.Name == word || sl.ID == word && word != "" {
			return &sl
		}
	}
	return nil
}

const (
	// maxMembers is the largest number of members that a cluster supports.
	maxMembers = 16
	// inForce is the timeout for each wait until a membership change takes effect.
	inForce = 10 * time.Second
	// journalsPollInterval is how often awaitJournals checks the set of journals.
	journalsPollInterval = 20 * time.Millisecond
)

// memberChange is a change of the cluster's members.
type memberChange struct {
	*cluster
	inv   *subcmd.Invocation
	force bool

	// target and spare are the slot and the successor's id that the first attempt chose. Retries reuse
	// them, so that they neither remove a member that has taken the slot meanwhile, nor bring back a
	// member that was just replaced.
	target *slot
	spare  string
}

// errRefused is the error for a membership change that is impossible or would cost the quorum.
var errRefused = subcmd.ExitError{Status: subcmd.ExitRefused, Err: errors.New("refused")}

// checkQuorum returns an error if fewer than a majority of the members would be alive after the
// change.
func (ch *memberChange) checkQuorum(after []*node) error {
	living, majority := countAlive(after), len(after)/2+1
	switch {
	case len(after) == 0:
		return fmt.Errorf("%w: it is the last member, and a cluster needs at least one", errRefused)
	case living < majority && !ch.force:
		return fmt.Errorf("%w: there would be %s, with %d of them alive, and %d are needed (-force does it anyway)",
			errRefused, cli.Plural(len(after), "member", "members"), living, majority)
	}
	return nil
}

// membersWithout returns all members except for one.
func (ch *memberChange) membersWithout(id string) []*node {
	return slices.DeleteFunc(ch.members(), func(n *node) bool { return n.ID == id })
}

// bestSpare returns the best candidate for a slot among the nodes that answer and have no slot, or nil.
// It prefers a node with a journal, and then the highest applied revision.
func bestSpare(nodes []*node) (best *node) {
	for _, n := range nodes {
		switch {
		case n.Slot != "" || n.Addr == "" || !n.Answers:
		case best == nil, best.lacksJournal() && !n.lacksJournal(),
			best.lacksJournal() == n.lacksJournal() && n.Applied > best.Applied:
			best = n
		}
	}
	return best
}

// lacksJournal reports whether a node has no journal although its cluster has persistence enabled. Such
// a node cannot become a member.
func (n *node) lacksJournal() bool {
	return n.journal == "" && n.Says != nil && n.Says.Recovery != nil && n.Says.Recovery.On
}

// nodeForSlot returns the node that will take a slot: the named one, or else a spare one.
func (ch *memberChange) nodeForSlot(id string) (*node, error) {
	if id == "" {
		if n := bestSpare(ch.nodes); n != nil {
			return n, nil
		}
		return nil, fmt.Errorf("%w: no spare node answers: start a new node first", errRefused)
	}
	switch n := ch.findSuccessor(id); {
	case n == nil:
		return nil, fmt.Errorf("there is no node %s: %w", subcmd.QuotedWord(id), client.ErrNoEnt)
	case n.Slot != "":
		return nil, fmt.Errorf("%w: %s has slot %s already", errRefused, id, n.Slot)
	case !n.Answers:
		return nil, fmt.Errorf("%w: %s does not answer: %s", errRefused, id, n.Error)
	default:
		return n, nil
	}
}

// findTarget returns the slot that word names by slot name, node id, address or host. It caches the
// result, so that each attempt gets the same slot and revision.
func (ch *memberChange) findTarget(word string) (_ *slot, err error) {
	if ch.target = cmp.Or(ch.target, ch.findSlot(word)); ch.target == nil {
		ch.target, err = ch.findSlotAt(word)
	}
	return ch.target, err
}

// errSlotsChanged says that nothing was written, and that the change has to be decided again.
var errSlotsChanged = errors.New("the member slots changed during the command, so nothing was written")

// writeSlot gives a slot to a node, or deletes the slot if next is nil. It returns errSlotsChanged if
// another slot has changed since surveyNodes read it: next may have taken that slot, or the quorum may
// now depend on sl.
func (ch *memberChange) writeSlot(ctx context.Context, sl *slot, next *node) (int64, error) {
	var txn client.Txn
	path, verb := ctl.SlotFile(sl.Name), "set"
	if next == nil {
		verb = "del"
		txn.Del(path, sl.rev)
	} else {
		txn.Set(path, sl.rev, []byte(next.ID))
	}
	for _, other := range ch.slots {
		if other.Name != sl.Name {
			txn.Check(ctl.SlotFile(other.Name), other.rev)
		}
	}

	rev, err := ch.inv.Client.Commit(ctx, &txn)
	if err == nil {
		return rev, nil
	}
	step, inStep := client.FailedStep(err)
	if step > 0 && errors.Is(err, client.ErrRevMismatch) {
		return 0, errSlotsChanged
	}

	// The user asked for one write, so make the error name that write instead of a transaction step.
	cause := cmp.Or(errors.Unwrap(err), err)
	if refusal, ok := errors.AsType[*client.Error](err); ok && inStep {
		plain := *refusal
		_, plain.Detail = proto.CutStep(plain.Detail)
		cause = &plain
	}
	return 0, fmt.Errorf("%s %s: %w", verb, path, cause)
}

func (ch *memberChange) remove(ctx context.Context, args []string) error {
	sl, err := ch.findTarget(args[0])
	if err != nil {
		return err
	}
	if sl == nil {
		return fmt.Errorf("there is no slot %s, nor a member of that id or host: %w", args[0], client.ErrNoEnt)
	}
	if n := ch.findNode(sl.ID); n != nil && n.Addr != "" {
		if err := ch.checkQuorum(ch.membersWithout(sl.ID)); err != nil {
			return err
		}
	}

	if _, err := ch.writeSlot(ctx, sl, nil); err != nil {
		return err
	}
	if err := ch.awaitJournals(ctx, len(ch.slots)-1); err != nil {
		return err
	}
	if sl.ID == "" {
		return ch.inv.Printf("slot %s is gone\n", sl.Name)
	}
	if err := ch.awaitFormerMember(ctx, sl.ID); err != nil {
		return err
	}
	return ch.inv.Printf("slot %s is gone: %s is no member\n", sl.Name, subcmd.QuotedWord(sl.ID))
}

func (ch *memberChange) replace(ctx context.Context, args []string) error {
	sl, err := ch.findTarget(args[0])
	if err != nil {
		return err
	}
	if sl == nil || sl.ID == "" {
		return fmt.Errorf("no member has the slot, id or host %s: %w", args[0], client.ErrNoEnt)
	}

	next, err := ch.nodeForSlot(subcmd.ArgOr(args, 1, ch.spare))
	if err != nil {
		return err
	}
	if err := ch.checkRepeatable(args[0], next); err != nil {
		return err
	}
	ch.spare = next.ID
	if err := ch.checkQuorum(append(ch.membersWithout(sl.ID), next)); err != nil {
		return err
	}

	rev, err := ch.writeSlot(ctx, sl, next)
	if err != nil {
		return err
	}
	if err := ch.awaitNewMember(ctx, next.ID); err != nil {
		return err
	}
	if err := ch.awaitJournals(ctx, len(ch.slots)); err != nil {
		return err
	}

	if err := ch.awaitFormerMember(ctx, sl.ID); err != nil {
		return err
	}
	return ch.inv.Printf("slot %s: %s in place of %s, at revision %d\n",
		sl.Name, subcmd.QuotedWord(next.ID), subcmd.QuotedWord(sl.ID), rev)
}

func (ch *memberChange) add(ctx context.Context, args []string) error {
	path := ctl.SlotFile(args[0])
	sl, err := ch.ensureSlot(ctx, args[0])
	if err != nil {
		return err
	}
	if sl.ID != "" {
		if err := ch.awaitNewMember(ctx, sl.ID); err != nil {
			return err
		}
		return ch.inv.Printf("unchanged: slot %s is held by %s\n", sl.Name, subcmd.QuotedWord(sl.ID))
	}
	rev := sl.rev
	if n := bestSpare(ch.nodes); n == nil || n.lacksJournal() {
		return ch.inv.Printf("slot %s is free, at revision %d: no node waits for one\n", args[0], rev)
	}

	ctx, cancel := context.WithTimeout(ctx, inForce)
	defer cancel()
	taken, err := subcmd.AwaitChange(ctx, ch.inv.Client.OneFile(), path, rev+1, func(id string) bool { return id != "" })
	id := string(taken.Value)
	if err == nil {
		err = ch.awaitNewMember(ctx, id)
	}
	if err != nil {
		return fmt.Errorf("slot %s was created, but no node in it accepts writes yet: %w", args[0], err)
	}
	return ch.inv.Printf("slot %s: %s, at revision %d\n", args[0], subcmd.QuotedWord(id), rev)
}

// ensureSlot returns the slot with a name. It creates a free slot if there is none.
func (ch *memberChange) ensureSlot(ctx context.Context, name string) (slot, error) {
	err := validate.Path(ctl.SlotFile(name), false)
	if err == nil && (strings.Contains(name, "/") || name == "." || name == "..") {
		err = subcmd.ErrorLike(client.ErrBadPath, "%q is not a valid slot name", name)
	}
	if err != nil {
		return slot{}, err
	}

	if i := slices.IndexFunc(ch.slots, func(sl slot) bool { return sl.Name == name }); i >= 0 {
		return ch.slots[i], nil
	}
	if len(ch.slots) >= maxMembers && !ch.force {
		return slot{}, fmt.Errorf("%w: there are %d slots, and a cluster has at most %d members",
			errRefused, len(ch.slots), maxMembers)
	}
	sl := slot{Name: name}
	sl.rev, err = ch.inv.Client.Set(ctx, ctl.SlotFile(name), client.Missing, nil)
	return sl, err
}

// awaitNewMember waits until a new member accepts writes.
func (ch *memberChange) awaitNewMember(ctx context.Context, id string) error {
	err := ch.awaitWritable(ctx, id, true)
	if err != nil {
		return fmt.Errorf("the change is made, but %s does not accept writes yet: %w", id, err)
	}
	return nil
}

// awaitFormerMember waits until a former member accepts no writes, so that it can be stopped. It
// does not wait for a node that does not answer.
func (ch *memberChange) awaitFormerMember(ctx context.Context, id string) error {
	if !ch.findNode(id).Answers {
		return nil
	}
	if err := ch.awaitWritable(ctx, id, false); err != nil {
		return fmt.Errorf("the change is made, but %s has not confirmed yet that it is no longer a member: %w", id, err)
	}
	return nil
}

// awaitJournals waits until the cluster has switched to the new members' journals: ctl.Journals lists a
// single group with at most one journal per slot, and that list is durable. Until then, writes and
// recoveries may still need the journal of a former member.
func (ch *memberChange) awaitJournals(ctx context.Context, slots int) error {
	ctx, cancel := context.WithTimeout(ctx, inForce)
	defer cancel()
	for {
		groups, rev, err := ch.inv.Client.Get(ctx, ctl.Journals)
		if errors.Is(err, client.ErrPermission) || err == nil && rev == client.Missing {
			return nil // the user may not read the list of journals, or the cluster is not persistent
		}
		if err == nil && isOneGroup(string(groups), slots) {
			var s *client.Status
			if s, err = ch.inv.Client.Status(ctx); err == nil && s.Recovery != nil && s.Recovery.Durable >= rev {
				return nil
			}
		}
		if err != nil || !wait.Sleep(ctx, journalsPollInterval) {
			return fmt.Errorf("the change is made, but the old members' journals are still needed until the new ones work "+
				"(doozer status): %w", cmp.Or(err, ctx.Err()))
		}
	}
}

// isOneGroup reports whether text, a value of ctl.Journals, is empty, or is one line with no more than
// the given number of journal ids. A second line exists while the members change.
func isOneGroup(text string, most int) bool {
	groups := ctl.ParseGroups(text)
	return len(groups) == 0 || len(groups) == 1 && len(groups[0]) <= most
}

// awaitWritable waits until a node has written to the tree that it accepts writes, or that it does
// not.
func (ch *memberChange) awaitWritable(ctx context.Context, id string, writable bool) error {
	ctx, cancel := context.WithTimeout(ctx, inForce)
	defer cancel()
	path := ctl.NodeFile(id, ctl.Writable)
	rev, err := ch.inv.Client.Rev(ctx)
	if err != nil {
		return err
	}

	value, _, err := ch.inv.Client.Get(ctx, path, client.At(rev))
	isWanted := func(value string) bool { return (value == "true") == writable }
	if err != nil || isWanted(string(value)) {
		return err
	}
	_, err = subcmd.AwaitChange(ctx, ch.inv.Client.OneFile(), path, rev+1, isWanted)
	return err
}

// completeSlot returns the names of all slots, and the ids of the nodes in them.
func completeSlot(c *subcmd.Completing) (list []string) {
	c.AskCluster(func(ctx context.Context, cl *client.Client) {
		for f, err := range cl.Walk(ctx, ctl.Slots+"/*", client.Local()) {
			if err != nil {
				list = nil // offer nothing rather than a partial list, as subcmd.NamesIn does
				return
			}
			list = append(list, strings.TrimPrefix(f.Path, ctl.Slots+"/"))
			if id := string(f.Value); isID(id) {
				list = append(list, id)
			}
		}
	})
	return list
}
