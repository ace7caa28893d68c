package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozerd/internal/setup"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/wait"
)

const (
	joinWait         = 2 * time.Minute        // the time limit for the service to become ready
	joinPollInterval = 200 * time.Millisecond // the pause between two checks of the service
	joinProbe        = 2 * time.Second        // the time limit for a connection or an answer
	joinRead         = 6 * time.Second        // the time limit for a read, which a node answers within 5 s
	joinJournals     = 10 * time.Second       // how long join waits for the journals to report that they work
)

// unit returns the name of the machine's service.
func (v *joinVerb) unit() string {
	if v.backup {
		return backupUnit
	}
	return nodeUnit
}

// runService starts the service of an installed plan, and waits for it.
func (v *joinVerb) runService(ctx context.Context, plan *setup.Plan, changed []string) error {
	await := v.awaitNode
	if v.backup {
		await = v.awaitBackup
	}
	if started, err := v.startService(ctx, v.unit(), plan.Effect, changed); !started {
		return err
	}
	if err := v.machine.Read(v.backup); err != nil {
		return err
	}
	return await(ctx)
}

// startService enables and starts a service, and reports whether it runs with the installed files. It
// never restarts a running service: the same command on all machines at once would stop the cluster.
func (v *joinVerb) startService(ctx context.Context, unit string, effect setup.Effect, changed []string) (bool, error) {
	if v.noStart {
		fmt.Fprintf(v.out, "Start it with: sudo systemctl enable --now --no-block %s\n", unit)
		return false, nil
	}
	pid, err := systemctl(ctx, "show", "--value", "--property=MainPID", unit)
	if err == nil {
		_, err = systemctl(ctx, "enable", "--now", "--no-block", unit)
	}
	if err != nil {
		return false, err
	}

	if pid != "0" && effect != setup.NoRestart {
		fmt.Fprintf(v.out,
			"The changes take effect after a restart, one machine at a time: sudo systemctl restart %s\n", unit)
		return false, nil
	}
	// Do not wait for a running node whose settings have changed. If it is still looking for its cluster,
	// it uses new peers only after a restart, so it might never serve.
	return pid == "0" || !slices.Contains(changed, setup.SettingsFile), nil
}

// awaitNode waits until the node serves, so that the next command can use the cluster. It does not
// wait for other machines, because a script joins them one after the other.
func (v *joinVerb) awaitNode(ctx context.Context) error {
	addr, listens := v.machine.Addr(), v.machine.Listens()
	others := slices.DeleteFunc(slices.Clone(v.cluster.Peers), func(peer string) bool { return peer == addr })
	v.warnOfOtherCAs(ctx, others)
	warned := false
	return v.awaitService(ctx, nodeUnit, func(isActive bool) string {
		if isActive && v.hasQuorum(ctx) {
			v.awaitJournals(ctx)
			return `The node serves. "sudo doozer status" shows the cluster.`
		}
		if len(unreachable(ctx, []string{listens})) > 0 {
			return ""
		}
		warned = warned || v.warnOfDecision(ctx)
		missing := unreachable(ctx, others)
		if len(missing) == 0 || len(missing) < len(others) && v.hasQuorum(ctx) {
			return ""
		}
		return "The node runs, and waits for " + strings.Join(missing, ", ") +
			". Join those machines, or check the firewall."
	})
}

// warnOfDecision reports whether the machine's node waits for an operator, and prints why.
func (v *joinVerb) warnOfDecision(ctx context.Context) bool {
	ctx, cancel := wait.WithStepLimit(ctx, joinProbe, context.DeadlineExceeded)
	defer cancel()
	_, err := askStatus(ctx, nodeLogin(v.machine), dialable(v.machine.Listens()))
	refused, ok := errors.AsType[*client.Error](err)
	if !ok || !health.NeedsOperator(refused.Reason) {
		return false
	}
	v.warn(refused.Detail)
	return true
}

// warnOfOtherCAs names the peers that have joined with another cluster file.
func (v *joinVerb) warnOfOtherCAs(ctx context.Context, peers []string) {
	for _, addr := range peers {
		ctx, cancel := wait.WithStepLimit(ctx, joinProbe, context.DeadlineExceeded)
		if _, err := askStatus(ctx, nodeLogin(v.machine), addr); errors.As(err, new(x509.UnknownAuthorityError)) {
			v.warn(err.Error())
		}
		cancel()
	}
}

// nodeAddrs returns the address of the machine's node, and those of its peers.
func (v *joinVerb) nodeAddrs() []string {
	return append([]string{v.machine.Addr()}, v.cluster.Peers...)
}

// awaitJournals waits a moment until no node reports a problem with its journal. A journal starts
// before its node, so its first report says that it cannot connect.
func (v *joinVerb) awaitJournals(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, joinJournals)
	defer cancel()
	cfg := nodeLogin(v.machine)
	for _, addr := range v.nodeAddrs() {
		for hasJournalProblem(ctx, cfg, addr) && wait.Sleep(ctx, joinPollInterval) {
		}
	}
}

// hasJournalProblem reports whether a node answers, and says that its journal is not written.
func hasJournalProblem(ctx context.Context, cfg client.Config, addr string) bool {
	s, err := askStatus(ctx, cfg, addr)
	return err == nil && s.Recovery != nil && s.Recovery.Own != nil && s.Recovery.Own.Problem != ""
}

// awaitBackup waits until the backup has saved the tree. It stops waiting if most of the cluster's nodes
// are unreachable.
func (v *joinVerb) awaitBackup(ctx context.Context) error {
	return v.awaitService(ctx, backupUnit, func(isActive bool) string {
		switch {
		case isActive:
			return "The backup has the tree on disk, and follows the cluster."
		case len(unreachable(ctx, v.cluster.Peers)) > len(v.cluster.Peers)/2:
			return "The backup waits for its cluster. Join the nodes, or check the firewall."
		}
		return ""
	})
}

// awaitService polls a service until result returns a text other than "", and prints that text. It
// returns an error if the service fails, or is not ready within joinWait.
func (v *joinVerb) awaitService(ctx context.Context, unit string, result func(isActive bool) string) error {
	for end := time.Now().Add(joinWait); wait.Sleep(ctx, joinPollInterval); {
		state, err := systemctl(ctx, "show", "--property=SubState,Job", unit)
		if err != nil {
			return err
		}
		has := func(property string) bool { return slices.Contains(strings.Fields(state), property) }
		if has("SubState=auto-restart") || has("SubState=failed") && has("Job=") {
			return fmt.Errorf(`the service has failed: "journalctl -u %s" says why`, unit)
		}

		text := result(has("SubState=running"))
		if text != "" && ctx.Err() == nil {
			_, err = fmt.Fprintln(v.out, text)
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf(`the service is not ready after %v, and keeps trying: "systemctl status %s" says why`,
				joinWait, unit)
		}
	}
	return fmt.Errorf("%w; the service keeps running", context.Cause(ctx))
}

// hasQuorum reports whether the cluster answers a read with the installed files.
func (v *joinVerb) hasQuorum(ctx context.Context) bool {
	dialing, cancel := wait.WithStepLimit(ctx, joinProbe, context.DeadlineExceeded)
	defer cancel()
	c, err := nodeLogin(v.machine).Dial(dialing, strings.Join(v.nodeAddrs(), ","))
	if err != nil {
		return false
	}
	defer c.Close()

	ctx, stop := context.WithTimeout(ctx, joinRead)
	defer stop()
	_, err = c.Rev(ctx)
	return err == nil
}

// unreachable returns the addresses that accept no connection.
func unreachable(ctx context.Context, addrs []string) []string {
	missing := slices.Clone(addrs)
	var dialing sync.WaitGroup
	for i, addr := range addrs {
		dialing.Go(func() {
			ctx, cancel := wait.WithStepLimit(ctx, joinProbe, context.DeadlineExceeded)
			defer cancel()
			conn, err := lookup.Dial(ctx, "tcp", addr)
			if err == nil {
				conn.Close()
				missing[i] = ""
			}
		})
	}
	dialing.Wait()
	return slices.DeleteFunc(missing, func(addr string) bool { return addr == "" })
}
