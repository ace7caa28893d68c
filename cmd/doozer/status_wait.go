package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
)

// This file has "doozer status -wait" and "-may-stop". Package health has their rules.

const (
	clearanceLimit = time.Minute            // without -t
	clearancePause = 500 * time.Millisecond // between two surveys
	clearanceQuiet = 5 * time.Second        // until the first note. A healthy cluster passes sooner
)

// awaitClearance waits until the nodes at an address or host may stop, or for "" until the whole
// cluster is healthy. It prints the verdict. excused names dead members.
func (inv *invocation) awaitClearance(ctx context.Context, stopping string, excused []string) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(inv.limit, clearanceLimit))
	defer cancel()

	var syncs health.Syncs
	var noted []health.Obstacle
	var last health.Clearance
	last.Obstacles = []health.Obstacle{{Cause: health.ObstacleLate, Why: "not all nodes have answered yet"}}
	for begun := time.Now(); ; {
		next, err := inv.surveyClearance(ctx, &syncs, stopping, excused)
		if end, _ := ctx.Deadline(); time.Until(end) <= 0 { // this survey would blame healthy nodes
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
			inv.report("waiting: %s", cli.PrintableText(noted[0].Why))
		}
	}

	if err := inv.printClearance(last, stopping); err != nil || last.OK {
		return err
	}
	return lateError(context.DeadlineExceeded)
}

// surveyClearance asks all nodes once. It returns only errors that waiting cannot fix.
func (inv *invocation) surveyClearance(
	ctx context.Context, syncs *health.Syncs, stopping string, excused []string,
) (health.Clearance, error) {
	var cl *cluster
	err := inv.connect(ctx, false) // each time, since a recovery may have replaced the cluster
	if err == nil {
		defer inv.hangUp()
		cl, err = inv.surveyAll(ctx)
	}
	var facts health.Facts
	switch {
	case errors.Is(err, client.ErrPermission), errors.As(err, new(usageError)):
		return health.Clearance{}, err
	case err != nil:
		facts = inv.factsOfOutage(ctx)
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
	return health.Clearance{
		OK: len(found) == 0, State: health.Assess(facts).State(), Obstacles: append([]health.Obstacle{}, found...),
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

// verifyStop is health.VerifyStop for the words of idsOf. It names -without if that would help.
func (cl *cluster) verifyStop(facts health.Facts, syncs *health.Syncs, word string, excused []string) []health.Obstacle {
	ids := cl.idsOf(word)
	if ids == nil { // it may be a member under another name
		why := "no node is at " + quotedWord(word) + "; the members are " + cl.listMemberAddrs()
		return []health.Obstacle{{Cause: health.ObstacleUnknownNode, Why: why}}
	}
	excusedIDs := cl.idsOf(excused...) // none for a member that has been replaced
	found := health.VerifyStop(facts, syncs, ids, excusedIDs)

	flags := ""
	for _, n := range cl.members() {
		if !n.Answers && !slices.Contains(ids, n.ID) && !slices.Contains(excusedIDs, n.ID) {
			excusedIDs, flags = append(excusedIDs, n.ID), flags+" -without "+quotedWord(n.Addr)
		}
	}
	if found != nil && flags != "" && health.VerifyStop(facts, syncs, ids, excusedIDs) == nil {
		found[0].Why += ". If a member stays down, the others are still a quorum: add" + flags
	}
	return found
}

func (inv *invocation) printClearance(c health.Clearance, stopping string) error {
	switch {
	case inv.format == inJSON:
		return inv.printJSON(c)
	case c.OK && stopping != "":
		return inv.printf("yes: %s may stop\n", quotedWord(stopping))
	case c.OK:
		return inv.printf("yes: the cluster is well\n")
	}
	for _, o := range c.Obstacles {
		inv.printf("no: %s\n", cli.PrintableText(o.Why))
	}
	return nil
}
