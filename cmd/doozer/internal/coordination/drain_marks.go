package coordination

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/undocmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/sys/wait"
)

// markChange is the part in which drain and undrain differ.
type markChange interface {
	// prepare reads the instances, and returns an error if one of them must not be changed.
	prepare(ctx context.Context, inv *subcmd.Invocation, files []string) (services.Records, error)
	// addSteps adds to txn the steps, if any, that drain or undrain r, an instance that the method
	// prepare has read.
	addSteps(r *services.Record, txn *client.Txn)
	// writesFor reports whether the transaction steps that drain or undrain r include a write.
	writesFor(r *services.Record) bool
	// preview prints what the steps for an instance would do.
	preview(inv *subcmd.Invocation, r *services.Record) error
	// isSettled reports whether the wait for an instance's server to react to the drain or undrain is
	// over.
	isSettled(r *services.Record) bool
	// report prints the result for an instance, or returns it as an error.
	report(inv *subcmd.Invocation, r *services.Record) error
}

// markPlan is what a drain or an undrain does to the mark of one instance.
type markPlan struct {
	services.DrainChange
	mark *services.Mark // the mark after the change; nil if it is deleted
}

// markPlans maps the path of each instance to its latest plan.
type markPlans map[string]markPlan

func (all markPlans) add(file string, change services.DrainChange) error {
	mark, err := change.Mark()
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	all[file] = markPlan{change, mark}
	return nil
}

// addSteps adds the steps that write or delete the mark of r. They fail if the mark has changed since r was
// read.
func (p markPlan) addSteps(r *services.Record, txn *client.Txn) {
	file := ctl.Drained + r.Path
	if p.mark == nil {
		txn.Del(file, r.DrainMark.Rev)
		return
	}
	txn.Check(file, r.DrainMark.Rev).SetWithNote(file, client.Clobber, p.mark.Value, p.mark.Note)
	if p.mark.TTL > 0 {
		txn.Set(ctl.Links+file, client.Clobber, ctl.FormatLifetime(p.mark.TTL))
	} else {
		txn.Del(ctl.Links+file, client.Clobber)
	}
}

// These constants limit the instances that change atomically in one transaction. The rest follow in
// further transactions.
const (
	instanceSteps  = 9                                     // the most steps that an instance adds
	batchInstances = client.MaxSteps / (instanceSteps - 1) // as a rule, an instance has only one of its two files
	// A transaction takes no more instances once the values that it rewrites reach batchBytes.
	batchBytes = 64 << 10
)

// The polling interval of awaitServers starts at firstLookPause, and doubles up to longestLookPause.
const (
	firstLookPause   = 10 * time.Millisecond
	longestLookPause = 160 * time.Millisecond
)

var errNoReaction error = subcmd.ExitError{Status: subcmd.ExitLate, Err: errors.New(
	"its server has not reacted. It may be stalled, or the file may not be a registration")}

// changeMarks drains or undrains service instances, waits for their servers to react, and prints each
// result. The first failure determines the exit status. The parameter refused holds the errors of
// instances that were rejected beforehand, to be reported with the others.
func changeMarks(
	ctx context.Context, inv *subcmd.Invocation, files []string, change markChange, refused ...error,
) error {
	if len(files) > batchInstances { // validate all batches before the first one is written
		if _, err := change.prepare(ctx, inv, files); err != nil {
			return err
		}
	}
	changed, commitErr := 0, error(nil)
	for changed < len(files) && commitErr == nil {
		var n int
		n, commitErr = commitMarks(ctx, inv, files[changed:min(changed+batchInstances, len(files))], change)
		changed += n
	}
	if changed == 0 && commitErr != nil {
		return commitErr
	}
	latest, readErr := awaitServers(ctx, inv, files[:changed], change)

	var failures []error
	for i, file := range files {
		var err error
		switch r := latest[file]; {
		case i >= changed:
			err = fmt.Errorf("%s: %w", file, commitErr)
		case r == nil:
			err = fmt.Errorf("the mark of %s was changed, but the state of its server is unknown: %w", file, readErr)
		default:
			err = change.report(inv, r)
		}
		if err != nil {
			failures = append(failures, err)
		}
	}
	failures, total := append(failures, refused...), len(files)+len(refused)
	if len(failures) == 0 || total == 1 {
		return cmp.Or(failures...)
	}

	_ = inv.Out.Flush() // print the results before the failures; the next Flush reports any error
	for _, err := range failures {
		inv.Report("%v", err)
	}
	return subcmd.ExitError{
		Status: subcmd.ExitStatus(failures[0]),
		Err:    fmt.Errorf("the command failed for %d of %d instances", len(failures), total),
	}
}

const dryRunHelp = "print the instances whose marks would change, and write nothing"

// previewMarks is the dry run of drain and undrain: it prints what would happen to each instance. Like
// the dry runs of other verbs, it succeeds if it can show the plan, even if it has to report that the
// plan would fail.
func previewMarks(
	ctx context.Context, inv *subcmd.Invocation, files []string, change markChange, refused ...error,
) error {
	all, err := change.prepare(ctx, inv, files)
	if err != nil {
		return err
	}
	var written []string
	for _, file := range files {
		if err := change.preview(inv, all.At(file)); err != nil {
			return err
		}
		if change.writesFor(all.At(file)) {
			written = append(written, file)
		}
	}
	if err := inv.Out.Flush(); err != nil {
		return err
	}

	dryRun := undocmd.Command{Client: inv.Client, Program: "doozer", Errs: inv.Errs}
	for _, err := range refused {
		dryRun.ReportFailure(err)
	}
	return dryRun.ReportDenied(ctx, written)
}

// commitMarks validates all service instances in files, and drains or undrains the first n of them in
// one transaction.
func commitMarks(ctx context.Context, inv *subcmd.Invocation, files []string, change markChange) (n int, _ error) {
	for range subcmd.Attempts {
		all, err := change.prepare(ctx, inv, files)
		if err != nil {
			return 0, err
		}
		txn, bytes := new(client.Txn), 0
		for n = 0; n < len(files) && bytes < batchBytes && txn.Len()+instanceSteps <= client.MaxSteps; n++ {
			r := all.At(files[n])
			change.addSteps(r, txn)
			bytes += len(r.Listed.Value) + len(r.Unlisted.Value) + len(r.DrainMark.Value)
		}

		if txn.Len() > 0 {
			_, err = inv.Writer().Commit(ctx, txn)
		}
		if err == nil {
			return n, nil
		}
		if !errors.Is(err, client.ErrRevMismatch) {
			return 0, err
		}
	}
	return 0, subcmd.Mismatchf("%s or another instance changes too often: its drain mark is unchanged; try again", files[0])
}

// wakeServer adds steps to txn that rewrite a registration's file unchanged, so that the registered
// server notices a drain or undrain. The steps fail if the instance has changed since r was read.
func wakeServer(r *services.Record, txn *client.Txn) {
	txn.Check(r.Path, r.Listed.Rev).Check(ctl.Unhealthy+r.Path, r.Unlisted.Rev)
	for _, f := range r.FilesToWake() {
		txn.SetWithNote(f.Path, f.Rev, f.Value, client.Note(f.Fields))
	}
}

// awaitServers waits for the servers of service instances to react to a drain or undrain, and returns
// the instances' latest states. The time limit is that of -t, or else Timeouts.Drain. If a read fails
// before ctx ends, the result omits the instances that were still awaited. It polls, so it also works at
// a node that has reached its limit of watches.
func awaitServers(
	ctx context.Context, inv *subcmd.Invocation, files []string, change markChange,
) (services.Records, error) {
	waitsFor := "the servers"
	if len(files) == 1 {
		waitsFor = "the server of " + files[0]
	}
	note := time.AfterFunc(inv.Timeouts.Away, func() { inv.Report("waiting for %s", waitsFor) })
	defer note.Stop()

	latest, pending := make(services.Records), slices.Clone(files)
	end := time.Now().Add(inv.Timeouts.Drain)
	for pause := firstLookPause; len(pending) > 0; pause = min(2*pause, longestLookPause) {
		wait.Sleep(ctx, pause)
		all, err := readInstances(ctx, inv, pending...)
		if err != nil {
			if ctx.Err() == nil {
				for _, file := range pending {
					delete(latest, file)
				}
			}
			return latest, err
		}
		pending = slices.DeleteFunc(pending, func(file string) bool {
			latest[file] = all.At(file)
			return change.isSettled(latest[file])
		})
		if inv.Limit == 0 && !time.Now().Before(end) {
			break
		}
	}
	return latest, nil
}
