package subcmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/proto"
)

// This file prints the followers of some paths, for "doozer watchers" and -wait. Programs, hosts, globs and
// messages are text from clients.

const (
	screenRows   = 20  // the most rows of a summed-up table
	shownHosts   = 3   // the most hosts that a row names
	shownName    = 60  // the most characters of a program or a glob in a summed-up table
	shownMessage = 200 // the most characters of a message in a summed-up table

	// others replaces the rare values of a column in a table that would be too long.
	others = "(others)"
)

// FleetTable returns the table of a fleet. With each, it has a row for each watch, and whole messages. Otherwise
// it fits on a screen.
func FleetTable(f *watchers.Fleet, each bool) string {
	var rows []watchers.Row
	if each {
		rows = f.Summary(true, 0).Rows
	} else {
		rows = rowsForScreen(f.Watchers)
	}

	lines := []string{"COUNT\tPROGRAM\tHOSTS\tUSER\tGLOB\tPORT\tSTATE\tREV\tSINCE\tMESSAGE"}
	for _, r := range rows {
		if !each {
			r.Program, r.Glob, r.Message = cutText(r.Program, shownName), cutText(r.Glob, shownName), cutText(r.Message, shownMessage)
		}
		lines = append(lines, rowText(r))
	}
	return alignRows(lines)
}

// cutText returns at most the first characters of a text, and marks a cut.
func cutText(text string, characters int) string {
	if runes := []rune(text); len(runes) > characters {
		return string(runes[:characters]) + "..."
	}
	return text
}

// rowText returns the cells of a row, separated by tabs.
func rowText(r watchers.Row) string {
	program, rev, since := r.Program, "", ""
	if r.PID != 0 {
		program = fmt.Sprintf("%s[%d]", program, r.PID)
	}
	if r.Rev > 0 {
		rev = fmt.Sprint(r.Rev)
	}
	if r.State != "" {
		since = (time.Duration(r.SinceMS/1000) * time.Second).String()
	}
	cells := []string{fmt.Sprint(r.Count), program, hostsText(r), r.User, r.Glob, r.Port, r.State, rev, since, r.Message}
	for i, cell := range cells {
		cells[i] = cmp.Or(cli.PrintableValue(strings.ReplaceAll(cell, "\t", " ")), "-")
	}
	return strings.Join(cells, "\t")
}

// hostsText returns the first hosts of a row, and the number of the rest, as in "a,b,c,+40".
func hostsText(r watchers.Row) string {
	text := strings.Join(r.Hosts[:min(len(r.Hosts), shownHosts)], ",")
	if r.HostCount > shownHosts {
		text += fmt.Sprintf(",+%d", r.HostCount-shownHosts)
	}
	return text
}

// rowsForScreen sums up a list in at most screenRows rows, which count all its watches. While there are more, it
// keeps fewer values of each column apart. With none apart, a row is left for each state and port.
func rowsForScreen(list []*proto.Watcher) []watchers.Row {
	rows := (&watchers.Fleet{Watchers: list}).Summary(false, 0).Rows
	for _, keep := range []int{16, 8, 4, 2, 1, 0} {
		if len(rows) <= screenRows {
			break
		}
		rows = (&watchers.Fleet{Watchers: foldRareValues(list, keep)}).Summary(false, 0).Rows
	}
	return rows
}

// foldRareValues returns a copy of a list with fewer different values. It goes through the programs, users, globs
// and messages in that order. Among the watches that are equal so far, the keep most frequent values stay, and the
// rest becomes others.
func foldRareValues(list []*proto.Watcher, keep int) []*proto.Watcher {
	type cells [4]string // program, user, glob and message
	type group struct {
		state proto.Watcher_State
		cells cells // only those before the present column
	}
	all, groups := make([]cells, len(list)), make([]group, len(list))
	for i, w := range list {
		name, _, _ := watchers.SplitProgram(w.Program)
		all[i], groups[i].state = cells{name, w.User, w.Glob, w.Message}, w.State
	}

	for column := range len(cells{}) {
		counts := map[group]map[string]int{}
		for i, g := range groups {
			if counts[g] == nil {
				counts[g] = map[string]int{}
			}
			counts[g][all[i][column]]++
		}
		for _, count := range counts {
			dropRareValues(count, keep)
		}
		for i, g := range groups {
			groups[i].cells[column] = others
			if value := all[i][column]; counts[g][value] > 0 {
				groups[i].cells[column] = value
			}
		}
	}

	folded := make([]*proto.Watcher, len(list))
	for i, w := range list {
		_, pid, host := watchers.SplitProgram(w.Program)
		c := groups[i].cells
		folded[i] = &proto.Watcher{
			Program: fmt.Sprintf("%s[%d]@%s", c[0], pid, host), User: c[1], Glob: c[2], Message: c[3],
			Addr: w.Addr, Port: w.Port, State: w.State, Rev: w.Rev, SinceMs: w.SinceMs,
		}
	}
	return folded
}

// dropRareValues deletes all but the keep most frequent values, unless it would delete only one.
func dropRareValues(count map[string]int, keep int) {
	if len(count) <= keep+1 {
		return
	}
	values := slices.SortedFunc(maps.Keys(count), func(a, b string) int {
		return cmp.Or(cmp.Compare(count[b], count[a]), strings.Compare(a, b))
	})
	for _, value := range values[keep:] {
		delete(count, value)
	}
}

// ReportSilentNodes names the nodes whose watchers a fleet lacks.
func (inv *Invocation) ReportSilentNodes(f *watchers.Fleet) {
	for _, node := range f.Silent {
		inv.Report("the watchers of %s are missing: %s", QuotedWord(node.Addr), cli.PrintableValue(node.Error))
	}
}
