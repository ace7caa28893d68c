package admin

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/supported"
	"github.com/ha/doozer/proto"
)

// StatusVerb is "doozer status".
var StatusVerb = subcmd.Verb{
	Name: "status", Formats: "json", Connects: true,
	Brief: "print the health of the cluster",
	Help: `Asks all nodes, for up to 2 s, and prints a line for each.

    $ doozer status
    well: 3 members work, and the cluster survives the loss of 1 member; ...

    ADDR    ROLE    LAG  JOURNAL  FREE   HISTORY  VERIFIED  VERSION  ANSWERS
    a:8046  member  0    ok       41 GB  24h      12m ago   v1.2.0   yes
    ...

- On a terminal, the first lines say "well" (healthy), "at risk" (degraded) or
  "down", with each cause and its fix. Long addresses leave fewer columns.
- Piped output is that of -long, with ID as the first column. In a pipe and with
  -o json, faults go to standard error.
- If all nodes wait for the cluster, status prints why. Users cannot log in
  then, so set DOOZER_RWSECRET or DOOZER_ROSECRET.
- ROLE: a member votes. A follower is a non-voting replica.
- FREE: space on the journal's disk. HISTORY: how far the journal reaches back.
  VERIFIED: when the journal's files were last checked.
- APPLIED: the node's last known revision. LAG: the distance to the highest.
- WRITES: the node has quorum, and accepts writes.
- LEASE: the node has a read lease, and answers reads locally. A member more
  than 20 ms from the others can say "no" until clients read there.
- "recovery is on" means that the cluster is persistent.
- The journals' revisions normally differ, and trail APPLIED by some seconds: a
  journal reports once a second, and the nodes' pulses wait for no disk. A late
  journal is marked as "behind".
- -o json has each node's full report in "says".
- Exit status 127: no quorum. The list can be stale.
- Programs that reject their files put the cluster at risk: see "doozer
  watchers". They are no obstacle for -wait or -may-stop.
- status names each node that needs a restart to apply changed settings.

With -wait or -may-stop, status prints only a verdict, also with -o json. The
exit status is 0 for yes, or 124 after -t, which is 1m by default. For a yes,
each remaining member must answer and sync its journal. To stop a follower, a
quorum of such members is enough.

    $ doozer status -may-stop a && ssh a sudo systemctl restart doozerd
    yes: a may stop
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		long := fs.Bool("long", false, "print ids, revisions, leases, quotas and all details of the journals")
		waits := fs.Bool("wait", false, "wait until the whole cluster is well, with one release and no pending restart")
		var stopping string
		fs.Func("may-stop", "wait only until the other members are a working quorum without this `node`: "+
			"an address, a host or an id", func(word string) error {
			if stopping != "" || word == "" {
				return errors.New("name exactly one node")
			}
			stopping = word
			return nil
		})
		var excused []string
		fs.Func("without", "with -may-stop: count this dead `member` as stopped, and do not wait for it; repeatable",
			func(word string) error {
				excused = append(excused, word)
				return nil
			})
		return func(ctx context.Context, inv *subcmd.Invocation, _ []string) error {
			switch {
			case excused != nil && stopping == "":
				return subcmd.UsageError("-without needs -may-stop")
			case !*waits && stopping == "":
				return showStatus(ctx, inv, *long)
			case *long, *waits && stopping != "":
				return subcmd.UsageError("give only one of -long, -wait and -may-stop")
			}
			return awaitClearance(ctx, inv, stopping, excused)
		}
	},
}

func showStatus(ctx context.Context, inv *subcmd.Invocation, long bool) error {
	if err := inv.Connect(ctx, false); err != nil {
		return explainOutage(ctx, inv, err)
	}
	cl, err := surveyAll(ctx, inv)
	if err != nil {
		return explainOutage(ctx, inv, err)
	}

	verdict := health.Assess(withBusiest(ctx, inv, cl.facts(connectedStatus(ctx, inv, cl))))
	if showsVerdict(inv) {
		printVerdict(inv, verdict)
		inv.Printf("\n")
	} else {
		reportFaults(inv, verdict)
	}
	reportPendingSettings(inv, cl, verdict.State())
	if showsVerdict(inv) && !long {
		printGlance(inv, cl)
	} else {
		printStatus(inv, cl)
	}
	if err := cl.noQuorum(); err != nil {
		return fmt.Errorf("%d of %s answer: %w", countAlive(cl.members()),
			cli.Plural(len(cl.members()), "member", "members"), err)
	}
	return nil
}

func printStatus(inv *subcmd.Invocation, cl *cluster) {
	inOrder := func(id, addr string) (first, second string) {
		if showsVerdict(inv) { // a person knows a node by its address
			return addr, id
		}
		return id, addr
	}
	first, second := inOrder("ID", "ADDR")
	t := inv.NewTable(first, second, "ROLE", "APPLIED", "LAG", "WRITES", "LEASE", "VERSION", "ANSWERS")
	for _, n := range cl.nodes {
		writes, lease, answers := answers(inv, n)
		lag := ""
		if n.Lag != nil {
			lag = fmt.Sprint(*n.Lag)
		}
		first, second = inOrder(n.ID, n.Addr)
		t.AddRow(n, first, second, n.Role, n.appliedText(), lag, writes, lease, n.Version, answers)
	}
	t.Print()
	if inv.Format == subcmd.InJSON {
		return
	}

	rev := "no quorum"
	if cl.noQuorum() == nil {
		rev = fmt.Sprint("revision ", cl.rev)
	}
	members, latest := cl.members(), cl.latest()
	inv.Printf("\n%s; %s, %d of them answering; %s\n%s", rev, cli.Plural(len(members), "member", "members"),
		countAlive(members), cli.Plural(latest.Sessions, "session", "sessions"),
		cl.describeFreeSlots()+cl.describeForgottenSlots(latest.Recovery, showsVerdict(inv))+
			cl.describeSlowMembers()+cl.describeFullNodes())

	if latest.Bytes > 0 { // the status is empty if no node has answered
		inv.Printf("%s\n", describeRoom("the store", latest.Bytes, latest.MaxBytes))
	}
	for _, q := range latest.Quotas {
		inv.Printf("%s\n", describeRoom(q.Dir, q.Bytes, q.MaxBytes))
	}

	naming := status.IDFirst
	if showsVerdict(inv) {
		naming = status.AddrFirst
	}
	lines := status.Lines(latest.Recovery, naming)
	for _, n := range cl.nodes {
		if n.Says != nil {
			lines = append(lines, status.Awaited(n.Addr, n.Says.Recovery),
				status.OwnJournal(n.Addr, n.Says.Recovery), status.OwnVerification(n.Addr, n.Says.Recovery),
				describeEtcd(n.Addr, n.Says))
		}
	}
	for _, line := range lines {
		if line != "" {
			inv.Printf("%s\n", line)
		}
	}
}

// describeEtcd returns a line about the port for etcd's clients at a node, or "" if it has none.
func describeEtcd(addr string, st *proto.Status) string {
	e := st.Etcd
	if e == nil {
		return ""
	}
	line := "etcd's port at " + addr
	switch {
	case e.Problem != "":
		line += " does not work: " + e.Problem
	case e.Serves:
		line += " serves " + e.URL
	default:
		line += " starts"
	}
	if e.Restarts > 0 {
		line += "; " + cli.Plural(int(e.Restarts), "restart", "restarts")
	}
	if e.Version != "" && e.Version != st.Version {
		line += "; doozer-etcd has version " + e.Version
	}
	return cli.PrintableText(line)
}

// describeRoom describes the bytes used and their limit. A negative limit means unlimited.
func describeRoom(where string, bytes, limit int64) string {
	most := "any number"
	if limit >= 0 {
		most = humanize.Bytes(uint64(limit))
	}
	return fmt.Sprintf("%s has %s of %s", where, humanize.Bytes(uint64(bytes)), most)
}

// latest returns the status of the node with the highest applied revision.
func (cl *cluster) latest() *client.Status {
	best := &node{Says: new(client.Status)}
	for _, n := range cl.nodes {
		if n.Says != nil && n.Applied >= best.Applied {
			best = n
		}
	}
	return best.Says
}

// answers returns the table cells that say whether a node accepts writes, has a read lease, and answers.
// The first two are empty for a node that does not answer.
func answers(inv *subcmd.Invocation, n *node) (writes, lease, answers string) {
	if !n.Answers {
		return "", "", inv.Paint(errorColor, "no: "+n.Error)
	}
	return yesOrNo(n.Writable), yesOrNo(n.Says.LeaseMS != 0), "yes"
}

// appliedText returns the last revision that the node is known to have applied, or "" if it does
// not answer and has never reported one.
func (n *node) appliedText() string {
	if !n.Answers && n.Applied == 0 {
		return ""
	}
	return fmt.Sprint(n.Applied)
}

func yesOrNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// describeFreeSlots returns a line that says how many members are missing, or "".
func (cl *cluster) describeFreeSlots() string {
	free := 0
	for _, sl := range cl.slots {
		if sl.ID == "" {
			free++
		}
	}
	if free == 0 {
		return ""
	}
	return cli.Plural(free, "slot is", "slots are") + " free\n"
}

// describeFullNodes returns a line for each node that has refused clients lately.
func (cl *cluster) describeFullNodes() (lines string) {
	for _, n := range cl.nodes {
		if st := n.Says; st != nil && st.RefusesClients() {
			lines += fmt.Sprintf(
				"full: %s has refused %s, the last %v ago; it has %d of %d clients and %d of %d watches\n",
				n.Addr, cli.Plural(int(st.Refused), "client or watch", "clients or watches"),
				time.Duration(st.RefusedMS/1000)*time.Second, st.Clients, st.MaxClients, st.Streams, st.MaxStreams)
		}
	}
	return lines
}

// isHeard reports whether any node considers the member n alive, even if this program cannot reach n.
func (cl *cluster) isHeard(n *node) bool {
	return slices.ContainsFunc(cl.nodes, func(other *node) bool {
		return other.Says != nil && slices.ContainsFunc(other.Says.Members, func(m proto.MemberStatus) bool {
			return m.ID == n.ID && !m.Suspect
		})
	})
}

// describeForgottenSlots returns a line for each slot that has no responding node, but whose journal
// still counts toward the quorum of journals. The cluster never drops such a journal by itself, so it
// tolerates one failure fewer.
func (cl *cluster) describeForgottenSlots(recovery *proto.RecoveryStatus, addrFirst bool) (lines string) {
	if recovery == nil || !recovery.On || cl.quorum != nil { // without a majority no slot can change
		return ""
	}
	// Next to a release that is too old, a silent member may run, and only wait for the upgrade.
	if slices.ContainsFunc(cl.nodes, func(n *node) bool { return supported.Check(n.Addr, n.Version) != nil }) {
		return ""
	}
	// vacant lists the journals that count toward the quorum but belong to no member. A cluster's stored slots
	// can be free while their journals still count.
	var vacant []string
	for _, j := range recovery.Journals {
		if !slices.ContainsFunc(cl.members(), func(n *node) bool { return n.journal == j.ID }) {
			vacant = append(vacant, j.ID)
		}
	}

	for _, sl := range cl.slots {
		var journal string
		switch n := cl.findNode(sl.ID); {
		case sl.ID == "" && len(vacant) > 0:
			journal, vacant = "its journal "+vacant[0], vacant[1:]
		case sl.ID != "" && !n.Answers && n.journal != "" && !cl.isHeard(n):
			journal = "its journal " + n.journal + " of " + n.Addr
			if addrFirst {
				journal = "the journal " + status.AddrFirst(n.Addr, n.journal)
			}
		default:
			continue
		}
		lines += fmt.Sprintf("slot %s has no node that answers, and %s still counts: "+
			"start a node for it, or take it away by doozer members remove %[1]s\n", sl.Name, journal)
	}
	return lines
}

// RevVerb is "doozer rev".
var RevVerb = subcmd.Verb{
	Name: "rev", AtNode: true, Formats: "json",
	Brief: "print the current revision",
	Help: `Prints the revision of the latest change.

    $ doozer rev
    24
`,
	Run: func(ctx context.Context, inv *subcmd.Invocation, _ []string) error {
		rev, err := inv.Client.Rev(ctx, inv.ReadOptions()...)
		if err != nil {
			return err
		}
		return inv.PrintField("rev", rev)
	},
}

// SelfVerb is "doozer self".
var SelfVerb = subcmd.Verb{
	Name: "self", Formats: "json",
	Brief: "print the id of the node that answers",
	Help: `Prints the id of the connected node, whose files are in /ctl/node/<id>.

    $ doozer -a 127.0.0.1:8047 self
    TODGJ74JPKBC2L4S
`,
	Run: func(ctx context.Context, inv *subcmd.Invocation, _ []string) error {
		id, err := inv.Client.Self(ctx)
		if err != nil {
			return err
		}
		return inv.PrintField("id", id)
	},
}

// NopVerb is "doozer nop".
var NopVerb = subcmd.Verb{
	Name:    "nop",
	Durable: true,
	Trial:   true,
	Brief:   "test whether the cluster accepts writes",
	Help: `Sends a no-op through consensus, and succeeds if the cluster accepts writes.

    $ doozer -t 2 nop && echo alive
    alive

- -durable waits until a quorum has all earlier writes, of any client, on disk.
`,
	Run: func(ctx context.Context, inv *subcmd.Invocation, _ []string) error {
		if !inv.Durable {
			return inv.Client.Nop(ctx)
		}
		disks, err := inv.BeginDiskWait(ctx)
		if err != nil {
			return err
		}
		return disks.AwaitSaved(ctx)
	},
}
