package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
)

// awaitWhole waits until all hosts have nodes of one cluster, which has all its members, and whose
// journals count.
func (c *campaign) awaitWhole(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	var why error // of the latest check that was not cut short
	for {
		err := c.checkWhole(ctx)
		if err == nil {
			return nil
		}
		if why == nil || ctx.Err() == nil {
			why = err
		}
		if err := violation(c.findProblems()); err != nil {
			return err
		}
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("%w: the cluster is not whole: %w", errViolated, why)
		}
	}
}

func (c *campaign) checkWhole(ctx context.Context) error {
	clusters := make(map[string]string) // hosts, by the id of the cluster
	nodes := make(map[string]bool)
	for _, h := range c.hosts {
		err := h.ask(ctx, 5*time.Second, func(ctx context.Context, one *client.Client) error {
			id, err := one.Self(ctx)
			if err != nil {
				return err
			}
			nodes[id] = true
			cluster, _, err := one.Get(ctx, ctl.ID)
			clusters[string(cluster)] += h.String()
			return err
		})
		if err != nil {
			return err
		}
	}

	if len(clusters) > 1 {
		return fmt.Errorf("there are several clusters: %v", clusters)
	}
	err := c.hosts[0].ask(ctx, 5*time.Second, func(ctx context.Context, one *client.Client) error {
		return c.checkMembers(ctx, one, nodes)
	})
	for i := 0; err == nil && i < len(c.hosts); i++ {
		err = c.hosts[i].checkAnswers(ctx)
	}
	return err
}

// checkMembers checks that each slot has one of the nodes, which takes writes, and that all
// journals count.
func (c *campaign) checkMembers(ctx context.Context, one *client.Client, nodes map[string]bool) error {
	slots := 0
	for f, err := range one.Walk(ctx, ctl.Slots+"/*") {
		if err != nil {
			return err
		}
		slots++
		writable, _, err := one.Get(ctx, ctl.NodeFile(string(f.Value), ctl.Writable))
		if err != nil {
			return err
		}
		if !nodes[string(f.Value)] || string(writable) != "true" {
			return fmt.Errorf("%s has %q, which is not the id of a host that takes writes", f.Path, f.Value)
		}
	}

	if slots != c.members {
		return fmt.Errorf("%d slots, and not %d", slots, c.members)
	}
	journals, _, err := one.Get(ctx, ctl.Journals)
	sets := ctl.ParseGroups(string(journals))
	if err == nil && (len(sets) != 1 || len(sets[0]) != c.members) {
		err = fmt.Errorf("%s does not have a journal for each member: %q", ctl.Journals, journals)
	}
	return err
}

// checkAnswers checks that a node takes a write, which becomes durable, and that a linearizable
// read there returns it.
func (h *host) checkAnswers(ctx context.Context) error {
	return h.ask(ctx, 5*time.Second, func(ctx context.Context, one *client.Client) error {
		const path = "/chaos/answers"
		rev, err := one.Durable().Set(ctx, path, client.Clobber, []byte(h.String()))
		if err != nil {
			return err
		}
		_, at, err := one.Get(ctx, path)
		if err == nil && at < rev {
			err = errors.New("a read returned an older revision than the write before it")
		}
		return err
	})
}
