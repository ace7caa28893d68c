package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/sys/wait"
)

// connect dials the cluster. If patient, it waits while no node can be reached, now and after each
// lost connection, and prints that.
func (inv *invocation) connect(ctx context.Context, patient bool) error {
	cfg := inv.clientConfig(patient)
	if patient {
		cfg.Log = slog.New(&reachLog{inv: inv})
	}

	c, err := dialCluster(ctx, cfg, inv.addr)
	if patient && ctx.Err() == nil && (errors.Is(err, client.ErrUnreachable) || errors.Is(err, client.ErrNoCluster)) {
		inv.report("%s; waiting", cli.OneLine(err))
		cfg.Patient = true
		if c, err = dialCluster(ctx, cfg, inv.addr); err == nil {
			inv.report("the cluster is reachable")
		}
	}
	if err != nil {
		return inv.orInterrupted(err)
	}
	inv.client = c
	return nil
}

// writer returns the client for writes: with -durable they have to be on disk.
func (inv *invocation) writer() *client.Client {
	if inv.durable {
		return inv.client.Durable()
	}
	return inv.client
}

// hangUp closes the client, if there is one.
func (inv *invocation) hangUp() {
	if inv.client != nil {
		inv.client.Close()
	}
}

// reachLog is the log of a client that never gives up. It reports when the cluster cannot be
// reached, and when it can be reached again.
type reachLog struct {
	inv *invocation

	mu       sync.Mutex
	away     *time.Timer // reports it; nil: the cluster can be reached
	reported bool
}

// Handle receives the client's messages about connections.
func (r *reachLog) Handle(_ context.Context, rec slog.Record) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case rec.Message == clientlog.ConnectionLost && r.away == nil:
		r.away = time.AfterFunc(r.inv.timeouts.away, r.reportAway)
	case rec.Message == clientlog.Connected && r.away != nil:
		r.away.Stop()
		if r.reported {
			r.inv.report("the cluster is back")
		}
		r.away, r.reported = nil, false
	}

	switch moved := rec.Message == clientlog.OtherCluster; {
	case moved && r.inv.verb.survivesOutage:
		r.inv.report("%s; continuing with the files of the other cluster", attribute(rec, "why"))
	case moved && !r.inv.verb.waits: // a verb that waits for changes ends, since it may miss one
		r.inv.report("%s", attribute(rec, "why"))
	case rec.Message == clientlog.NotRegistered:
		r.inv.report("the service is not listed: %s; trying again", attribute(rec, "err"))
	default:
		r.inv.reportSavedCopy(rec)
	}
	return nil
}

// attribute returns the text of an attribute of a record, or "".
func attribute(rec slog.Record, key string) (text string) {
	rec.Attrs(func(a slog.Attr) bool {
		if a.Key == key {
			text = a.Value.String()
		}
		return true
	})
	return text
}

func (r *reachLog) reportAway() {
	r.mu.Lock()
	defer r.mu.Unlock()
	meanwhile := "waiting"
	if r.inv.verb.survivesOutage {
		meanwhile = "continuing without it"
	}
	if r.away != nil {
		r.reported = true
		r.inv.report("the cluster is unreachable; %s", meanwhile)
	}
}

// Enabled, WithAttrs and WithGroup make it a log that takes all.
func (r *reachLog) Enabled(context.Context, slog.Level) bool { return true }

func (r *reachLog) WithAttrs([]slog.Attr) slog.Handler { return r }

func (r *reachLog) WithGroup(string) slog.Handler { return r }

// startWithQuorum calls start, which writes something. While there is no quorum it waits, and
// prints that. If not patient, it returns an error instead.
func (inv *invocation) startWithQuorum(ctx context.Context, patient bool, start func(context.Context) error) error {
	trying, stop := context.WithCancel(ctx)
	defer stop()
	lacked := make(chan bool, 1)
	go func() {
		lacked <- inv.lacksQuorum(trying, patient)
		if !patient {
			stop()
		}
	}()

	err := start(trying)
	stop()
	none := <-lacked
	switch {
	case err == nil:
		return nil
	case inv.life.Err() != nil:
		return cli.ErrInterrupted
	case none && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return lateError(client.ErrNoQuorum)
	case none && !patient:
		return client.ErrNoQuorum
	}
	return err
}

// untilQuorum repeats start while there is no quorum.
func (inv *invocation) untilQuorum(ctx context.Context, start func() error) error {
	return inv.startWithQuorum(ctx, true, func(context.Context) error {
		for {
			err := start() // which may last for longer than it takes to begin
			if !errors.Is(err, client.ErrNoQuorum) {
				return err
			}
			wait.Sleep(ctx, pause)
		}
	})
}

// presentRev returns the revision of the last change, once there is a quorum.
func (inv *invocation) presentRev(ctx context.Context) (rev int64, err error) {
	err = inv.untilQuorum(ctx, func() error {
		rev, err = inv.client.Rev(ctx)
		return err
	})
	return rev, err
}

// lacksQuorum returns true as soon as there is no quorum, and false when ctx ends. If patient, it
// prints that there is none. Otherwise it returns only after enough time to be sure.
func (inv *invocation) lacksQuorum(ctx context.Context, patient bool) bool {
	for {
		switch {
		case inv.hasQuorum(ctx):
		case ctx.Err() != nil:
			return false
		case patient:
			inv.report("no quorum yet; waiting")
			return true
		case !inv.hasSlowQuorum(ctx):
			return true
		}
	}
}

// hasSlowQuorum reports whether the cluster answers a read in the rest of timeouts.quorumLimit. It
// returns false only after that time.
func (inv *invocation) hasSlowQuorum(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, inv.timeouts.quorumLimit-inv.timeouts.quorum)
	defer cancel()
	_, err := inv.client.Rev(ctx)
	if err != nil {
		<-ctx.Done()
	}
	return err == nil
}

// hasQuorum waits for a moment, and then reports whether the cluster answers a read.
func (inv *invocation) hasQuorum(ctx context.Context) bool {
	wait.Sleep(ctx, inv.timeouts.quorum/2)
	ctx, cancel := inv.withQuorumLimit(ctx, inv.timeouts.quorum/2, client.ErrNoQuorum)
	defer cancel()
	_, err := inv.client.Rev(ctx)
	return err == nil
}

// readAt calls read, which reads at the revision of -r. If that revision is in the future, it waits
// without a limit, even while no node can be reached.
func (inv *invocation) readAt(ctx context.Context, read func() error) error {
	latest, err := inv.client.Rev(ctx, client.Local())
	if err != nil || latest >= *inv.rev {
		return read() // which returns the error, if it matters
	}

	inv.hangUp()
	if err := inv.connect(ctx, true); err != nil {
		return err
	}

	future := fmt.Sprintf("revision %d is in the future (the latest is %d)", *inv.rev, latest)
	timer := time.AfterFunc(inv.timeouts.future, func() {
		inv.report("%s; waiting for it, and -t limits that", future)
	})
	defer timer.Stop()
	if err = read(); errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%s: %w", future, err)
	}
	return err
}

// countAgeFromCluster parses a time again with the cluster's time as the present, so that an age does
// not depend on the clock of this machine. Nodes of older releases tell no time.
func (inv *invocation) countAgeFromCluster(ctx context.Context, text string, local time.Time) time.Time {
	st, err := inv.client.Status(ctx)
	if err != nil || st.Time.IsZero() { // the next request reports an error that lasts
		return local
	}
	if at, err := cli.ParsePast(text, st.Time); err == nil {
		return at
	}
	return local
}

// readAtTime selects the revision of -at. Then the verb reads it as that of -r, also from the
// journal of a node.
func (inv *invocation) readAtTime(ctx context.Context) error {
	inv.at = inv.countAgeFromCluster(ctx, inv.atText, inv.at)
	rev, err := inv.client.RevAt(ctx, inv.at, inv.readOptions()...)
	inv.rev = &rev
	if refused, ok := errors.AsType[*client.Error](err); ok && refused.Is(client.ErrTooLate) && refused.Detail != "" {
		return errorLike(client.ErrTooLate, "%s", refused.Detail)
	}
	return err
}
