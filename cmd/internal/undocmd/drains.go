package undocmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// explainDrain returns advice for the user if revision rev has only drained or undrained instances, or
// else "". Undo does not write drain marks, so it must not report success for such a command. goals are
// the goals for the undo of rev.
func (cmd *Command) explainDrain(ctx context.Context, rev int64, goals []*undo.Goal) string {
	if rev == 0 || slices.ContainsFunc(goals, (*undo.Goal).HasOrdinaryFiles) {
		return ""
	}
	page, err := cmd.source().Log(ctx, ctl.Drained, proto.LogFilter{From: rev, To: rev, Detail: 1})
	if err != nil || len(page.Changes) == 0 { // a user may lack the permission
		return ""
	}

	var instances []string
	effect, opposite, target := "drained", "undrain", ""
	for _, e := range page.Changes {
		instances = append(instances, strings.TrimPrefix(e.Path, ctl.Drained))
		var fields []byte
		if e.Detail != nil {
			fields = e.Detail.Fields
		}
		if services.DrainVerbOf(e.Path, e.Op == "del", fields) == "undrain" {
			effect, opposite = "undrained", "drain"
		} else if host, _ := services.AddedDrain(fields); host != "" {
			target = "-host " + cli.PrintableValue(host)
		}
	}
	slices.Sort(instances)
	return fmt.Sprintf("revision %d has %s instances, and undo does not change drain marks. To revert it: doozer %s %s",
		rev, effect, opposite, cmp.Or(target, strings.Join(instances, " ")))
}
