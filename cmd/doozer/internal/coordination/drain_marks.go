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
	"github.com/ha/doozer/internal/services"
	"github.com/ha/doozer/internal/sys/wait"
)

// markChange is the part in which drain and undrain differ.
type markChange interface {
	// prepare reads the instances, and returns an error if one of them must not be changed.
	prepare(ctx context.Context, inv *subcmd.Invocation, files []string) (services.Records, error)
	// addSteps adds the steps that change the mark of an instance from prepare, if there are any.
	addSteps(r *services.Record, txn *client.Txn)
	// writesFor reports whether the steps for an instance include a write.
	writesFor(r *services.Record) bool
	// preview prints what the steps for an instance would do.
	preview(inv *subcmd.Invocation, r *services.Record) error
	// isSettled reports whether the server of an instance has nothing more to react to.
	isSettled(r *services.Record) bool
	// report prints the result for an instance, or returns it as an error.
	report(inv *subcmd.Invocation, r *services.Record) error
}

// These constants limit the instances that change atomically in one transaction. The rest follow in
// further transactions.
const (
	batchInstances = client.MaxSteps / 8 // an instance adds up to 8 steps
	batchBytes     = 64 << 10            // limits the total size of the values that wakeServer rewrites
)

// The polling interval of awaitServers starts at firstLookPause, and doubles up to longestLookPause.
const (
	firstLookPause   = 10 * time.Millisecond
	longestLookPause = 160 * time.Millisecond
)

var errNoReaction error = subcmd.ExitError{Status: subcmd.ExitLate, Err: errors.New(
	"its server has not reacted. It may be stalled, or use a library, doozer or node of release 1.6.0 or older. Or the file may not be a registration")}

// changeMarks changes the marks of instances, waits for their servers, and prints each result. The first
// failure decides on the exit status. refused has the errors of instances that were rejected beforehand,
// to be reported with the others.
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

// previewMarks prints what changeMarks would do with the same arguments. Like the dry runs of other
// verbs, it succeeds if it can show the plan, and says why that plan would fail.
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

// commitMarks checks all instances, and changes the marks of the first n in one transaction.
func commitMarks(ctx context.Context, inv *subcmd.Invocation, files []string, change markChange) (n int, _ error) {
	for range subcmd.Attempts {
		all, err := change.prepare(ctx, inv, files)
		if err != nil {
			return 0, err
		}
		txn, bytes := new(client.Txn), 0
		for n = 0; n < len(files) && bytes < batchBytes; n++ {
			r := all.At(files[n])
			change.addSteps(r, txn)
			bytes += len(r.Listed.Value) + len(r.Unlisted.Value)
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

// wakeServer adds the steps that write a registration's file again, which wakes its server. They
// fail if the instance has changed.
func wakeServer(r *services.Record, txn *client.Txn) {
	txn.Check(r.Path, r.Listed.Rev).Check(ctl.Unhealthy+r.Path, r.Unlisted.Rev)
	for _, f := range []services.LinkedFile{r.Listed, r.Unlisted} {
		if f.Session() != "" && !f.IsPlace() {
			txn.SetWithNote(f.Path, f.Rev, f.Value, client.Note(f.Fields))
		}
	}
}

// awaitServers waits until the instances are settled or the time is over, and returns their latest
// states. After an error, it leaves out the unsettled ones. It polls, so it also works at a node that
// has reached its limit of watches.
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
