package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/proto"
)

// This file answers what the caller itself may do. Only administrators read the files of users, so it asks the node.

// isOwnAndHidden reports whether name is the caller's user, whose file the caller cannot read.
func isOwnAndHidden(ctx context.Context, inv *subcmd.Invocation, name string) bool {
	if name != inv.LoginName() {
		return false
	}
	has, err := own.Rights(ctx, inv.Client)
	return err == nil && has == proto.RightsRules
}

// isMonitor reports whether the caller is known to have the permission monitor.
func isMonitor(ctx context.Context, inv *subcmd.Invocation) bool {
	d, err := inv.Client.Rules(ctx)
	return err == nil && (d.Monitor || slices.ContainsFunc(d.Groups, func(g proto.GroupRules) bool { return g.Monitor }))
}

// printOwnRules prints the rules of each of the caller's groups, and then its own.
func printOwnRules(ctx context.Context, inv *subcmd.Invocation) error {
	d, err := inv.Client.Rules(ctx)
	switch {
	case err != nil:
		return err
	case inv.Format == subcmd.InJSON:
		return inv.PrintJSON(d)
	case d.Rights == proto.RightsAdmin:
		return inv.Printf("you are an administrator\n")
	case d.Rights == proto.RightsReader:
		return inv.Printf("you have read-only access\n")
	case len(d.Groups)+len(d.Rules) == 0 && !d.Monitor:
		return inv.Printf("you have no rules\n")
	}

	printList := func(indent string, isMonitor bool, rules []string) {
		if isMonitor {
			fmt.Fprintln(inv.Out, indent+rights.MonitorWord)
		}
		for i, rule := range rules {
			fmt.Fprintf(inv.Out, "%s%d  %s\n", indent, i+1, cli.PrintableText(rule))
		}
	}
	for _, g := range d.Groups {
		line := cli.PrintableText(g.Group)
		if !g.Until.IsZero() {
			line += " until " + g.Until.Format(time.RFC3339)
		}
		fmt.Fprintln(inv.Out, line)
		printList("    ", g.Monitor, g.Rules)
	}
	printList("", d.Monitor, d.Rules)
	if keepsOwnOrder(d) {
		inv.Report(`of your groups, the last one with a matching rule decides, until an administrator runs "doozer user upgrade"`)
	}
	return nil
}

// keepsOwnOrder reports whether the described permissions depend on the order of the groups.
func keepsOwnOrder(d *proto.UserRules) bool {
	u, err := rights.Parse(d.User, []byte(strings.Join(d.Rules, "\n")))
	if err != nil || d.AddsUp {
		return false
	}
	all := userSet{u.Name: u}
	for _, g := range d.Groups {
		if all[g.Group], err = rights.Parse(g.Group, []byte(strings.Join(g.Rules, "\n"))); err != nil {
			return false
		}
		u.Groups = append(u.Groups, g.Group)
	}
	return newOrderCheck(all).keepsOrder(u.Name)
}
