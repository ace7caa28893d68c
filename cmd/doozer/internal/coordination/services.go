package coordination

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/meta/services"
)

// ServicesVerb is "doozer services".
var ServicesVerb = subcmd.Verb{
	Name: "services", Args: "[<service>]", Max: 1, AtNode: true, TakesDir: true, Formats: "json",
	Brief: "list the instances of services, and their health",
	Help: `Lists the instances in /services, also those that callers do not see. The
argument is a name such as web, an instance such as web/a, or a path.

    $ doozer services web
    SERVICE  INSTANCE  ADDRESS      STATE    OWNER          REASON
    web      a         10.0.0.1:80  healthy  server[71]@h1  -
    web      b         10.0.0.2:80  drained  server[85]@h2  new disk (by ann)

- healthy: it is listed, and passes its health check.
- warning: it is listed, and its health check warns.
- no-check: it is listed, and has no health check.
- unusable: it is listed, but DNS, templates or Prometheus leave it out.
- unhealthy: it is unlisted, because its check fails.
- drained: it is unlisted by "doozer drain". Without an OWNER, no server runs.
- draining: its server has not reacted to the drain, and lists it while healthy.
- -o json also has tags, meta, priority, weight and standby, and each drain in
  "mark".
- -gone lists the instances that have left within the last day and are not back,
  with the time and the CAUSE: unregistered, expired or unknown. REASON has the
  last failed check, and the exit status or signal under "doozer register". It
  says "crashed" unless the server exited with 0 or was asked to stop. Services
  with no usable instance come first. Name a service to see more than its latest
  few.
- Exit status 22: no instance matches the argument and -tag.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		var l instanceList
		fs.Func("tag", "only the instances with this `tag`; if repeated, with all of them", l.addTag)
		fs.BoolVar(&l.isGone, "gone", false, "list the instances that have left within the last day")
		return l.run
	},
}

// instanceList is one run of "doozer services".
type instanceList struct {
	tags   []string
	isGone bool
}

func (l *instanceList) addTag(tag string) error {
	if tag == "" {
		return errors.New("the tag is empty")
	}
	l.tags = append(l.tags, tag)
	return nil
}

func (l *instanceList) run(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	at, err := servicePath(subcmd.ArgOr(args, 0, services.DefaultDir))
	if err != nil {
		return err
	}
	if l.isGone {
		return l.listGone(ctx, inv, at, len(args) > 0)
	}
	all, err := readInstances(ctx, inv, at+"/**")
	isSingle := len(args) > 0 && len(all) == 0 && (err == nil || errors.Is(err, client.ErrPermission))
	if isSingle {
		all, err = readSingleInstance(ctx, inv, at)
	}
	if err != nil {
		return err
	}

	if err := readMarkAges(ctx, inv, all.Sorted()); err != nil {
		return err
	}

	rows := slices.DeleteFunc(all.Statuses(), func(s services.Status) bool {
		return isSingle && s.Path != at || slices.ContainsFunc(l.tags, func(tag string) bool { return !s.HasTag(tag) })
	})
	hasServer := slices.ContainsFunc(rows, func(s services.Status) bool { return all[s.Path].IsRegistered() })
	switch {
	case len(rows) == 0 && l.tags != nil:
		return subcmd.ErrorLike(client.ErrNoEnt, "%s has no instances with the tags %q; %s", at, l.tags, goneHint(at))
	case len(rows) == 0 && len(args) > 0:
		return subcmd.ErrorLike(client.ErrNoEnt, "%s has no instances; %s", at, goneHint(at))
	case !hasServer && len(args) > 0:
		inv.Report("%s has only drain marks; %s", at, goneHint(at))
	}
	return printInstances(ctx, inv, rows)
}

// readSingleInstance reads a service instance. JSON output says whether an instance is a standby, which
// depends on the ranks of the service's other instances, so it also reads those if necessary.
func readSingleInstance(ctx context.Context, inv *subcmd.Invocation, file string) (services.Records, error) {
	all, err := readInstances(ctx, inv, file)
	if in := all.At(file).Status().Parsed; err != nil || inv.Format != subcmd.InJSON || in == nil || in.Rank() == 0 {
		return all, err
	}
	return readInstances(ctx, inv, subcmd.DirPrefix(path.Dir(file))+"*")
}

// printInstances prints service instances, with the labels of their sessions.
func printInstances(ctx context.Context, inv *subcmd.Invocation, rows []services.Status) error {
	if err := readOwnerLabels(ctx, inv, rows); err != nil {
		return err
	}
	t := inv.NewTable("SERVICE", "INSTANCE", "ADDRESS", "STATE", "OWNER", "REASON")
	for _, row := range rows {
		t.AddRow(row, row.Service, row.Instance, fmt.Sprintf("%.80s", row.Address), row.State, row.Owner,
			cli.PrintableValue(reasonColumn(&row)))
	}
	t.Print()
	return nil
}

// reasonColumn returns an instance's cell in the column REASON of "doozer services". For a drained
// instance, it has each drain with its author and remaining time, and any failed health check.
func reasonColumn(row *services.Status) string {
	if row.DrainMark == nil {
		return row.Reason
	}
	var drains []string
	for _, d := range row.DrainMark.Drains {
		drains = append(drains, describeDrain(d))
	}
	text := strings.Join(drains, "; ")
	if row.Failure != "" {
		text += "; unhealthy: " + row.Failure
	}
	return text
}
