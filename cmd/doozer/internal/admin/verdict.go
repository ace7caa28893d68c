package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// The colours of a verdict.
const (
	errorColor = "31" // red
	wellColor  = "32" // green
	riskColor  = "33" // yellow
)

// This file collects the facts for the first lines of "doozer status". Package health turns them into a
// verdict.

// printVerdict prints a line for each finding, and then a pointer to the instructions for the worst one.
func printVerdict(inv *subcmd.Invocation, v health.Verdict) {
	colors := map[health.State]string{
		health.Well: wellColor, health.AtRisk: riskColor, health.Down: errorColor,
	}
	for _, f := range v {
		text := cli.PrintableText(f.String())
		if f.State == health.Well { // faults are not wrapped, since they can contain a command to copy
			text = wrapLines(text)
		}
		inv.Printf("%s\n", inv.Paint(colors[f.State], text))
	}
	if steps := v[0].Steps(); steps != "" {
		inv.Printf("steps: %s\n", steps)
	}
}

// reportFaults prints the findings of a cluster that is not well on standard error.
func reportFaults(inv *subcmd.Invocation, v health.Verdict) {
	if v.State() == health.Well {
		return
	}
	for _, line := range v.Lines() {
		inv.Report("%s", cli.PrintableText(line))
	}
	inv.Report("steps: %s", v[0].Steps())
}

// reportPendingSettings names the nodes whose settings on disk differ from those that they run with.
func reportPendingSettings(inv *subcmd.Invocation, cl *cluster, state health.State) {
	lines := ""
	for _, st := range cl.statuses() {
		switch why := cli.PrintableText(health.PendingSettings(st, state)); {
		case why == "":
		case showsVerdict(inv):
			lines += why + "\n"
		default:
			inv.Report("%s", why)
		}
	}
	if lines != "" {
		inv.Printf("%s\n", wrapLines(lines))
	}
}

// showsVerdict reports whether the output is for a person. Scripts parse the other forms.
func showsVerdict(inv *subcmd.Invocation) bool { return inv.Terminal && inv.Format != subcmd.InJSON }

// connectedStatus returns the status from the existing connection if no node has answered on a new one,
// and otherwise nil. A node at its client limit accepts no new connections.
func connectedStatus(ctx context.Context, inv *subcmd.Invocation, cl *cluster) *proto.Status {
	if countAlive(cl.nodes) > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, inv.Timeouts.Node)
	defer cancel()
	st, err := inv.Client.Status(ctx)
	if err != nil {
		return nil // the verdict is that no node answers
	}
	return st
}

// facts collects the nodes' reports for package health. If no node has answered on a new connection, it
// uses the given status from the existing connection, which may be nil.
func (cl *cluster) facts(connected *proto.Status) health.Facts {
	f := health.Facts{Addrs: make(map[string]string), Clusters: cl.addrsByID}
	for _, s := range cl.slots {
		f.Slots = append(f.Slots, health.Slot{Name: s.Name, ID: s.ID})
	}

	for _, n := range cl.nodes {
		f.Addrs[n.ID] = n.Addr
	}
	all := cl.statuses()
	if all == nil {
		f.Status = connected
		return f
	}

	f.Status, f.Others = all[0], all[1:]
	return f
}

// statuses returns the reports of the nodes that have answered.
func (cl *cluster) statuses() (all []*proto.Status) {
	for _, n := range cl.nodes {
		if n.Says != nil {
			all = append(all, cl.withoutEndedMembers(n.Says))
		}
	}
	return all
}

// withoutEndedMembers returns a copy of st that marks a member as unreachable if the reporting node
// suspects it and this program cannot reach it either. The node itself would report that only a second
// later. If the cluster has lost its quorum during the survey, st is outdated, so the node's suspicion
// is not required.
func (cl *cluster) withoutEndedMembers(st *proto.Status) *proto.Status {
	if cl.isRemote {
		return st
	}
	isOutdated := cl.quorum == nil && cl.noQuorum() != nil
	copied := *st
	copied.Members = slices.Clone(st.Members)
	for i, m := range copied.Members {
		if n := cl.findNode(m.ID); (m.Suspect || isOutdated) && n != nil && !n.Answers {
			copied.Members[i].HeardMS, copied.Members[i].Suspect = -1, true
		}
	}
	return &copied
}

// explainOutage adds detail to err if no node could serve "doozer status". It asks the nodes of -a why
// they are not serving, and prints the verdict or appends it to the error. The exit status is unchanged.
func explainOutage(ctx context.Context, inv *subcmd.Invocation, err error) error {
	if !errors.Is(err, client.ErrUnreachable) && !errors.Is(err, client.ErrReadonly) || ctx.Err() != nil {
		return err
	}

	facts := factsOfOutage(ctx, inv)
	verdict := health.Assess(facts)
	if showsVerdict(inv) {
		printVerdict(inv, verdict)
	}
	switch {
	case facts.Waiting == nil && facts.Certificates == nil:
		return err
	case showsVerdict(inv):
		return subcmd.ExitError{Status: subcmd.ExitStatus(err), Err: errors.New("no node serves clients")}
	}
	return subcmd.ExitError{Status: subcmd.ExitStatus(err), Err: fmt.Errorf("%w; %s", err, verdict)}
}

// factsOfOutage queries the nodes of -a concurrently. It finds the nodes that are waiting for their
// cluster, and those whose certificate has expired.
func factsOfOutage(ctx context.Context, inv *subcmd.Invocation) (f health.Facts) {
	given, err := inv.ClientConfig(false).ParseURI(inv.Addr)
	if err != nil {
		return f
	}

	var asking sync.WaitGroup
	var mu sync.Mutex
	for _, addr := range given.Addrs {
		asking.Go(func() {
			err := tryNode(ctx, inv, addr)
			mu.Lock()
			defer mu.Unlock()
			refused, ok := errors.AsType[*client.Error](err)
			if ok && refused.Is(client.ErrReadonly) {
				f.Waiting = append(f.Waiting, health.WaitOfRefusal(addr, refused.Reason, refused.Detail))
			}
			expired, ok := secure.ExpiredIn(err)
			if ok {
				expired.Addr = addr
				f.Certificates = append(f.Certificates, expired)
			}
		})
	}
	asking.Wait()
	f.Now = time.Now()
	return f
}

// tryNode requests a node's status, and returns only the error. A node that is waiting for its cluster
// gives the reason when it refuses the login or, without a secret, the request.
func tryNode(ctx context.Context, inv *subcmd.Invocation, addr string) error {
	ctx, cancel := inv.WithProbeLimit(ctx)
	defer cancel()
	c, err := inv.DialNode(ctx, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Status(ctx)
	return err
}
