package coordination

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/proto"
)

// listGone runs "doozer services -gone" for the instances at or below a path. isNamed is false if the
// command has no argument.
func (l *instanceList) listGone(ctx context.Context, inv *subcmd.Invocation, at string, isNamed bool) error {
	nodes := inv.OpenHistory()
	defer nodes.Close()
	list, err := nodes.Gone(ctx, at, proto.GoneFilter{Tags: l.tags})
	if err != nil {
		return err
	}

	limits := describeGoneLimits(list, at)
	if len(list.Instances) == 0 && (isNamed || l.tags != nil) {
		wanted := at
		if l.tags != nil {
			wanted += fmt.Sprintf(" with the tags %q", l.tags)
		}
		limits = slices.Insert(limits, 0, "no instance of "+wanted+" is known to be gone")
		return subcmd.ErrorLike(client.ErrNoEnt, "%s", strings.Join(limits, "; "))
	}

	t := inv.NewTable("SERVICE", "INSTANCE", "ADDRESS", "OWNER", "LEFT", "CAUSE", "REASON")
	for _, row := range list.Instances {
		left, reason := "", row.Reason
		if !row.Left.IsZero() {
			left = row.Left.Format(time.RFC3339)
		}
		if row.ServiceDown {
			reason += "; no usable instance is left"
		}
		t.AddRow(row, row.Service, row.Instance, fmt.Sprintf("%.80s", row.Address), row.Owner, left, row.Cause,
			cli.PrintableValue(reason))
	}
	t.Print()
	if err := inv.Out.Flush(); err != nil { // the notes follow the table
		return err
	}
	for _, limit := range limits {
		inv.Report("%s", limit)
	}
	return nil
}

// describeGoneLimits returns notes for the user on why a list of departed service instances may be
// incomplete. The parameter at is the path that was listed.
func describeGoneLimits(list *proto.GoneList, at string) (limits []string) {
	if list.Omitted > 0 {
		narrower := "a service"
		isOfNamedService := func(g proto.GoneInstance) bool { return g.Path == at+"/"+g.Instance }
		if slices.ContainsFunc(list.Instances, isOfNamedService) {
			narrower = "an instance"
		}
		limits = append(limits,
			fmt.Sprintf("the list omits %d more that left earlier; name %s to see more", list.Omitted, narrower))
	}
	switch {
	case list.HistoryBegins.IsZero():
		limits = append(limits, "the node's history has no times, so it may be shorter than a day")
	case list.ShortHistory:
		limits = append(limits,
			"the node's history is shorter than a day: it begins at "+list.HistoryBegins.Format(time.RFC3339))
	}
	return limits
}

// goneHint names the command that lists the instances which have left a path.
func goneHint(at string) string {
	name := strings.TrimPrefix(at, services.DefaultDir+"/")
	if strings.HasPrefix(name, "-") {
		name = at
	}
	return "to see the instances that have left, run: doozer services -gone " + name
}
