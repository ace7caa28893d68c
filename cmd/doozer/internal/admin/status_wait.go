package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
)

// This file has "doozer status -wait" and "-may-stop". Package health has their rules.

const (
	clearanceLimit = time.Minute            // the timeout, unless -t is given
	clearancePause = 500 * time.Millisecond // the pause between two rounds of status requests
	clearanceQuiet = 5 * time.Second        // the delay before the first "waiting" message
)

// awaitClearance waits until some nodes can safely stop, and prints the verdict. The parameter stopping
// is their id, address or host. If it is "", the wait is for the whole cluster to be healthy. The
// parameter excused lists dead members not to wait for.
func awaitClearance(ctx context.Context, inv *subcmd.Invocation, stopping string, excused []string) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(inv.Limit, clearanceLimit))
	defer cancel()

	var syncs health.Syncs
	var noted []health.Obstacle
	var last health.Clearance
	last.Obstacles = []health.Obstacle{{Cause: health.ObstacleLate, Why: "not all nodes have answered yet"}}
	for begun := time.Now(); ; {
		next, err := surveyClearance(ctx, inv, &syncs, stopping, excused)
		// Discard a survey that the deadline cut short: it would report healthy nodes as unreachable.
		if end, _ := ctx.Deadline(); time.Until(end) <= 0 {
			break
		}
		if err != nil {
			return err
		}
		if last = next; last.OK || !wait.Sleep(ctx, clearancePause) {
			break
		}
		if time.Since(begun) >= clearanceQuiet && !slices.Equal(noted, last.Obstacles) {
			noted = last.Obstacles
			inv.Report("waiting: %s", cli.PrintableText(noted[0].Why))
		}
	}

	if err := printClearance(inv, last, stopping); err != nil || last.OK {
		return err
	}
	return subcmd.LateError(context.DeadlineExceeded)
}

// surveyClearance asks all nodes once. It returns only errors that waiting cannot fix.
func surveyClearance(
	ctx context.Context, inv *subcmd.Invocation, syncs *health.Syncs, stopping string, excused []string,
) (health.Clearance, error) {
	var cl *cluster
	err := inv.Connect(ctx, false) // reconnect each time, since a recovery may have replaced the cluster
	if err == nil {
		defer inv.HangUp()
		cl, err = surveyAll(ctx, inv)
	}
	var facts health.Facts
	switch {
	case errors.Is(err, client.ErrPermission), errors.As(err, new(subcmd.UsageError)):
		return health.Clearance{}, err
	case err != nil:
		facts = factsOfOutage(ctx, inv)
	default:
		facts = cl.facts(nil)
	}
	syncs.Observe(facts, time.Now())

	var found []health.Obstacle
	if err == nil && stopping != "" {
		found = cl.verifyStop(facts, syncs, stopping, excused)
	} else {
		found = health.VerifyCluster(facts, syncs)
	}
	if err != nil && facts.Waiting == nil {
		found[0].Why += ": " + cli.OneLine(err)
	}
	verdict := health.Assess(facts)
	// Report faults even if there is no obstacle: restarting the process may be safe although rebooting
	// the machine is not.
	if len(found) == 0 {
		reportFaults(inv, verdict)
	}
	return health.Clearance{
		OK: len(found) == 0, State: verdict.State(), Obstacles: append([]health.Obstacle{}, found...),
	}, nil
}

// idsOf returns the ids of the nodes that some words name, each by an id, an address or a host.
func (cl *cluster) idsOf(words ...string) (ids []string) {
	for _, n := range cl.nodes {
		if slices.Contains(words, n.ID) || slices.ContainsFunc(words, n.isAt) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// verifyStop returns the obstacles to stopping the nodes that word names by id, address or host. It
// suggests -without if that flag would remove all obstacles.
func (cl *cluster) verifyStop(facts health.Facts, syncs *health.Syncs, word string, excused []string) []health.Obstacle {
	ids := cl.idsOf(word)
	if ids == nil { // an unknown name is not safe to stop, since it may be an alias of a member
		why := "no node is at " + subcmd.QuotedWord(word) + "; the members are " + cl.listMemberAddrs()
		return []health.Obstacle{{Cause: health.ObstacleUnknownNode, Why: why}}
	}
	excusedIDs := cl.idsOf(excused...) // the name of a member that has been replaced is ignored
	found := health.VerifyStop(facts, syncs, ids, excusedIDs)

	flags := ""
	for _, n := range cl.members() {
		if !syncs.HasSynced(n.ID) && !slices.Contains(ids, n.ID) && !slices.Contains(excusedIDs, n.ID) {
			excusedIDs, flags = append(excusedIDs, n.ID), flags+" -without "+subcmd.QuotedWord(n.Addr)
		}
	}
	if found != nil && flags != "" && health.VerifyStop(facts, syncs, ids, excusedIDs) == nil {
		found[0].Why += ". If a member stays down, the others are still a quorum: add" + flags
	}
	return found
}

func printClearance(inv *subcmd.Invocation, c health.Clearance, stopping string) error {
	switch {
	case inv.Format == subcmd.InJSON:
		return inv.PrintJSON(c)
	case c.OK && stopping != "":
		return inv.Printf("yes: %s may stop\n", subcmd.QuotedWord(stopping))
	case c.OK && c.State != health.Well: // reportFaults has named the programs' fault
		return inv.Printf("yes: the nodes are well\n")
	case c.OK:
		return inv.Printf("yes: the cluster is well\n")
	}
	for _, o := range c.Obstacles {
		inv.Printf("no: %s\n", cli.PrintableText(o.Why))
	}
	return nil
}
