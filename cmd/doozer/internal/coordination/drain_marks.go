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
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
)

// drainReporter is the part in which the output of drain and undrain differs.
type drainReporter interface {
	// preview prints what a dry run would do to an instance.
	preview(inv *subcmd.Invocation, in proto.DrainedInstance) error
	// isSettled reports whether the wait for an instance's server to react to the drain or undrain is
	// over.
	isSettled(r *services.Record) bool
	// report prints the result for an instance, whose files are now r, or returns it as an error.
	report(inv *subcmd.Invocation, in proto.DrainedInstance, r *services.Record) error
}

// sendDrains sends a request. The node's refusal of an instance becomes an error with only the node's text.
func sendDrains(ctx context.Context, inv *subcmd.Invocation, q proto.DrainRequest) (*proto.DrainResult, error) {
	c := inv.Writer()
	if q.DryRun {
		c = inv.Client
	}
	result, err := c.ChangeDrains(ctx, q)
	switch refusal, isRefusal := errors.AsType[*client.Error](err); {
	case !isRefusal || refusal.Detail == "":
	case refusal.Reason == proto.ReasonNotDrainable:
		err = subcmd.UsageError(refusal.Detail)
	case errors.Is(err, client.ErrIsDir), errors.Is(err, client.ErrNotDir):
		err = subcmd.ErrorLike(&client.Error{Code: refusal.Code}, "%s", refusal.Detail)
	}
	return result, err
}

// plainFileErrors returns an error for each file at a drained host that has no session, and so stays listed.
func plainFileErrors(result *proto.DrainResult) (refused []error) {
	for _, file := range result.PlainFiles {
		refused = append(refused, subcmd.UsageError(services.PlainFileError(file).Error()))
	}
	return refused
}

// The polling interval of awaitServers starts at firstLookPause, and doubles up to longestLookPause.
const (
	firstLookPause   = 10 * time.Millisecond
	longestLookPause = 160 * time.Millisecond
)

var errNoReaction error = subcmd.ExitError{Status: subcmd.ExitLate, Err: errors.New(
	"its server has not reacted. It may be stalled, or the file may not be a registration")}

// reportDrains waits for the servers of the instances that a request has changed, and prints each result. The
// first failure determines the exit status.
func reportDrains(ctx context.Context, inv *subcmd.Invocation, result *proto.DrainResult, change drainReporter) error {
	var files []string
	for _, in := range result.Instances {
		files = append(files, in.Path)
	}
	latest, readErr := awaitServers(ctx, inv, files, change)

	var failures []error
	for _, in := range result.Instances {
		if r := latest[in.Path]; r == nil {
			failures = append(failures,
				fmt.Errorf("the mark of %s was changed, but the state of its server is unknown: %w", in.Path, readErr))
		} else if err := change.report(inv, in, r); err != nil {
			failures = append(failures, err)
		}
	}
	failures, total := append(failures, plainFileErrors(result)...), len(files)+len(result.PlainFiles)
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

// previewDrains prints the result of a dry run. Like the dry runs of other verbs, it succeeds if it can show the
// plan, even if it has to report that the plan would fail.
func previewDrains(inv *subcmd.Invocation, result *proto.DrainResult, change drainReporter) error {
	for _, in := range result.Instances {
		if err := change.preview(inv, in); err != nil {
			return err
		}
	}
	if err := inv.Out.Flush(); err != nil {
		return err
	}

	dryRun := undocmd.Command{Client: inv.Client, Program: "doozer", Errs: inv.Errs}
	for _, err := range plainFileErrors(result) {
		dryRun.ReportFailure(err)
	}
	if result.Denied != nil {
		dryRun.ReportFailure(errors.New("this user may not write " + result.Denied[0]))
	}
	return nil
}

// awaitServers waits for the servers of service instances to react to a drain or undrain, and returns
// the instances' latest states. The time limit is that of -t, or else Timeouts.Drain. If a read fails
// before ctx ends, the result omits the instances that were still awaited. It polls, so it also works at
// a node that has reached its limit of watches.
func awaitServers(
	ctx context.Context, inv *subcmd.Invocation, files []string, change drainReporter,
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
