package subcmd

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/sys/wait"
)

// Connect dials the cluster. If patient, it waits while no node can be reached, now and after each
// lost connection, and prints that.
func (inv *Invocation) Connect(ctx context.Context, patient bool) error {
	cfg := inv.ClientConfig(patient)
	if patient {
		cfg.Log = inv.NewReachLog()
	}

	c, err := DialCluster(ctx, cfg, inv.Addr)
	if patient && ctx.Err() == nil && (errors.Is(err, client.ErrUnreachable) || errors.Is(err, client.ErrNoCluster)) {
		inv.Report("%s; waiting", cli.OneLine(err))
		cfg.Patient = true
		if c, err = DialCluster(ctx, cfg, inv.Addr); err == nil {
			inv.Report("the cluster is reachable")
		}
	}
	if err != nil {
		return inv.OrInterrupted(err)
	}
	inv.Client = c
	return nil
}

// Writer returns the client for writes. With -durable, its writes succeed only once they are on disk.
func (inv *Invocation) Writer() *client.Client {
	if inv.Durable {
		return inv.Client.Durable()
	}
	return inv.Client
}

// HangUp closes the client, if there is one.
func (inv *Invocation) HangUp() {
	if inv.Client != nil {
		inv.Client.Close()
	}
}

// reachLog is the log of a client that never gives up. It reports when the cluster cannot be
// reached, and when it can be reached again.
type reachLog struct {
	inv *Invocation

	mu       sync.Mutex
	away     *time.Timer // prints the outage message after a delay; nil while connected
	reported bool
}

// NewReachLog returns a logger for a client that keeps reconnecting. It tells the user when the cluster
// becomes unreachable, and when it is back.
func (inv *Invocation) NewReachLog() *slog.Logger { return slog.New(&reachLog{inv: inv}) }

// Handle prints the client's messages about connections, registrations and saved copies, and passes
// those about drains and listings to OnDrain and OnListing.
func (r *reachLog) Handle(_ context.Context, rec slog.Record) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case rec.Message == clientlog.ConnectionLost && r.away == nil:
		r.away = time.AfterFunc(r.inv.Timeouts.Away, r.reportAway)
	case rec.Message == clientlog.Connected && r.away != nil:
		r.away.Stop()
		if r.reported {
			r.inv.Report("the cluster is back")
		}
		r.away, r.reported = nil, false
	}

	switch moved := rec.Message == clientlog.OtherCluster; {
	case moved && r.inv.Verb.SurvivesOutage:
		r.inv.Report("%s; continuing with the files of the other cluster", attribute(rec, "why"))
	case moved && !r.inv.Verb.Waits: // a verb that waits for changes exits with its own error instead
		r.inv.Report("%s", attribute(rec, "why"))
	case (rec.Message == clientlog.Drained || rec.Message == clientlog.Undrained) && r.inv.OnDrain != nil:
		r.inv.OnDrain(rec.Message == clientlog.Drained)
	case rec.Message == clientlog.Listing && r.inv.OnListing != nil:
		r.inv.OnListing(attribute(rec, "listed") == "true")
	case rec.Message == clientlog.OldNodes:
		r.inv.Report("%s; waiting", attribute(rec, "err"))
	case rec.Message == clientlog.NotRegistered:
		r.inv.Report("the service is not listed: %s; trying again", attribute(rec, "err"))
	default:
		r.inv.reportMirror(rec)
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
	if r.inv.Verb.SurvivesOutage {
		meanwhile = "continuing without it"
	}
	if r.away != nil {
		r.reported = true
		r.inv.Report("the cluster is unreachable; %s", meanwhile)
	}
}

// Enabled, WithAttrs and WithGroup implement slog.Handler. All levels are enabled.
func (r *reachLog) Enabled(context.Context, slog.Level) bool { return true }

func (r *reachLog) WithAttrs([]slog.Attr) slog.Handler { return r }

func (r *reachLog) WithGroup(string) slog.Handler { return r }

// StartWithQuorum calls start, which writes something. If there is no quorum and patient is true, it
// tells the user and waits. If patient is false, it returns an error instead.
func (inv *Invocation) StartWithQuorum(ctx context.Context, patient bool, start func(context.Context) error) error {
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
	case inv.Life.Err() != nil:
		return cli.ErrInterrupted
	case none && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return LateError(client.ErrNoQuorum)
	case none && !patient:
		return client.ErrNoQuorum
	}
	return err
}

// UntilQuorum repeats start while there is no quorum.
func (inv *Invocation) UntilQuorum(ctx context.Context, start func() error) error {
	return inv.StartWithQuorum(ctx, true, func(context.Context) error {
		for {
			err := start() // start uses the caller's context, since a watch that it opens outlives this call
			if !errors.Is(err, client.ErrNoQuorum) {
				return err
			}
			wait.Sleep(ctx, Pause)
		}
	})
}

// lacksQuorum polls until there is no quorum, and returns true, or until ctx ends, and returns false. If
// patient, it prints that doozer is waiting. Otherwise it first confirms the result with a longer
// timeout.
func (inv *Invocation) lacksQuorum(ctx context.Context, patient bool) bool {
	for {
		switch {
		case inv.hasQuorum(ctx):
		case ctx.Err() != nil:
			return false
		case patient:
			inv.Report("no quorum yet; waiting")
			return true
		case !inv.hasSlowQuorum(ctx):
			return true
		}
	}
}

// hasSlowQuorum gives a slow cluster a second chance: it reports whether a read succeeds within
// Timeouts.QuorumLimit - Timeouts.Quorum. If the read fails earlier, it still waits out that time, or
// until ctx ends.
func (inv *Invocation) hasSlowQuorum(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, inv.Timeouts.QuorumLimit-inv.Timeouts.Quorum)
	defer cancel()
	_, err := inv.Client.Rev(ctx)
	if err != nil {
		<-ctx.Done()
	}
	return err == nil
}

// hasQuorum waits for a moment, and then reports whether the cluster answers a read.
func (inv *Invocation) hasQuorum(ctx context.Context) bool {
	wait.Sleep(ctx, inv.Timeouts.Quorum/2)
	ctx, cancel := inv.WithQuorumLimit(ctx, inv.Timeouts.Quorum/2, client.ErrNoQuorum)
	defer cancel()
	_, err := inv.Client.Rev(ctx)
	return err == nil
}

// ChooseCluster sets the address, and reads the client file if one applies.
func (inv *Invocation) ChooseCluster() (err error) {
	if inv.Addrs == 0 {
		inv.Addr = ""
	}
	inv.Addr, err = inv.File.Choose(inv.Addr, &inv.TLS)
	return err
}

// reportMirror prints a record of the client's log, if it is about a mirror or its saved copy.
func (inv *Invocation) reportMirror(rec slog.Record) {
	switch rec.Message {
	case clientlog.StartsWithCopy:
		inv.Report("starting with the saved copy, which is %s old: %s", attribute(rec, "age"), attribute(rec, "err"))
	case clientlog.LeftCopy:
		inv.Report("the cluster is reachable, and the files are current")
	case clientlog.MirrorWaits:
		inv.Report("%s; waiting", attribute(rec, "err"))
	case clientlog.MirrorHealed:
		inv.Report("the files are current again")
	case clientlog.CopyUnusable:
		inv.Report("%s; no saved copy can be used: %s; waiting", attribute(rec, "err"), attribute(rec, "why"))
	case clientlog.CopyUnwritable:
		inv.Report("the saved copy %s cannot be changed: %s", attribute(rec, "file"), attribute(rec, "err"))
	}
}
