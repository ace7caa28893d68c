package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/longlease"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/peer"
)

// leaseTimeout limits the attempts to restore the usual session lease after -raise-revisions.
const leaseTimeout = 30 * time.Second

// describeSessions tells the operator, before the confirmation, how -raise-revisions affects sessions.
func (opt *options) describeSessions(ctx context.Context) string {
	err := opt.askOwnNode(ctx, func(ctx context.Context, c *client.Client) error {
		_, err := c.Rev(ctx)
		return err
	})

	text := fmt.Sprintf("Meanwhile the session lease is at least %v, so that clients keep their locks.\n"+
		"A holder that dies can keep its lock for that long after the command.\n", longlease.Lease)
	if err != nil {
		text += fmt.Sprintf("Warning: that may fail: %v\n", err)
	} else {
		text += "That includes sessions with a lease of their own.\n"
	}
	return text + "If this command is killed, repeat it: it then puts the lease back.\n"
}

// raiseRevisions runs -raise-revisions. cfg is the node's configuration.
func (opt *options) raiseRevisions(
	ctx context.Context, cfg peer.Config, confirm func(plan string) (bool, error), out console,
) error {
	confirmed := false
	err := peer.RaiseRevisions(ctx, cfg, func(plan string) (yes bool, err error) {
		if confirmed, err = confirm(plan + opt.describeSessions(ctx)); !confirmed || err != nil {
			return false, err
		}
		return true, opt.protectSessions(ctx, out)
	})
	if err != nil && !confirmed {
		return err
	}

	ended, notEnded := opt.endLongLease(context.WithoutCancel(ctx))
	if notEnded != nil {
		out.warn(fmt.Sprintf("the session lease may still be %v; to put it back, repeat the command: %v",
			longlease.Lease, notEnded))
	}
	result := "Nothing was changed: the cluster has met no side with higher revisions.\n" +
		"If a side was erased before they met, see doozer help doc/recover-rare.md#raise-the-revisions\n"
	switch {
	case err != nil:
		return err
	case confirmed:
		result = "The cluster serves above the revisions of both sides.\n"
	case ended:
		result = "The cluster serves above the revisions of both sides, and has its usual session lease again.\n"
	}
	_, err = io.WriteString(out.out, result)
	return err
}

// protectSessions lengthens the session lease, and waits until all sessions have been renewed with it. A
// failure is only a warning, because -raise-revisions is urgent: until it is done, a storage system that
// checks fencing tokens may refuse all lock holders.
func (opt *options) protectSessions(ctx context.Context, out console) error {
	var renewed time.Duration
	err := opt.askOwnNode(ctx, func(ctx context.Context, c *client.Client) (err error) {
		renewed, err = longlease.Begin(ctx, c)
		return err
	})
	switch {
	case ctx.Err() != nil:
	case err != nil:
		out.warn(fmt.Sprintf("clients may lose their locks: %v", err))
	case renewed > 0:
		fmt.Fprintf(out.out, "Waiting %v, until all sessions have the longer lease.\n", renewed)
		wait.Sleep(ctx, renewed)
	}
	return context.Cause(ctx)
}

// endLongLease restores the session lease that was lengthened to protect sessions during
// -raise-revisions. It retries while the node cannot serve, as right after the revisions were raised.
func (opt *options) endLongLease(ctx context.Context) (ended bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, leaseTimeout)
	defer cancel()
	for {
		err = opt.askOwnNode(ctx, func(ctx context.Context, c *client.Client) (err error) {
			ended, err = longlease.End(ctx, c)
			return err
		})
		if err == nil || errors.Is(err, client.ErrPermission) || !wait.Sleep(ctx, time.Second) {
			return ended, err
		}
	}
}

// askOwnNode connects as an administrator to the running node that opt describes, and calls ask.
func (opt *options) askOwnNode(ctx context.Context, ask func(context.Context, *client.Client) error) error {
	login := client.Config{
		Pinned: true, Secret: os.Getenv(secretenv.RWVariable), OldSecret: os.Getenv(secretenv.OldRWVariable),
		TLS: client.Files{CA: opt.tls.CA},
	}
	if opt.peer.ClientKeys {
		login.TLS.Cert, login.TLS.Key = opt.tls.Cert, opt.tls.Key
	}
	local := dialable(opt.peer.Addr) // a machine behind NAT may not reach its advertised address
	return askCluster(ctx, login, []string{cmp.Or(opt.peer.Advertise, local), local}, ask)
}
