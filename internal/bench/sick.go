package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The section "sick" measures what clients notice of a member that is neither well nor dead.
// sick_ailments.go has the faults, and sick_run.go the clusters and their load.

// The groups of clients.
const (
	pinnedGroup   = "at the healthy members"
	programsGroup = "programs that know all members"
)

// The titles of the table's parts, and of etcd's columns.
const (
	pinnedTitle   = pinnedGroup + ", p99, ms"
	programsTitle = programsGroup + ", p99, ms"
	lossesTitle   = "all clients"
	sickFollower  = "etcd, sick non-leader"
	sickLeader    = "etcd, sick leader"
)

// sickOptions has the section's flags. The zero value measures the published table.
type sickOptions struct {
	ailments only
	members  int
	span     time.Duration
}

func (o *sickOptions) addFlags(flags *flag.FlagSet) {
	names := []string{"all"}
	for _, a := range allAilments() {
		names = append(names, a.name)
	}
	flags.Func("ailments", "the `names` of the ailments in the table sick (default: the published ones): "+
		strings.Join(names, ", "), func(list string) error { return o.ailments.addNames(list, names) })
	flags.IntVar(&o.members, "members", 0, "how many members the table sick has (default 3)")
	flags.DurationVar(&o.span, "span", 0, "how long the table sick measures an ailment (default 10s), and the table rest a case (default 15s)")
}

// isPublishable reports whether the table has the rows, columns and warm-up that the page describes.
func (o sickOptions) isPublishable() bool {
	return len(o.ailments) == 0 && o.members == 0 && o.measuredSpan() >= sickWarm
}

func (o sickOptions) measuredSpan() time.Duration { return cmp.Or(o.span, sickWarm) }

func (o sickOptions) selects(a ailment) bool {
	if len(o.ailments) == 0 {
		return a.label != ""
	}
	return o.ailments.selects(a.name) || o.ailments.selects("all")
}

// sickColumn is a system, and the site of its sick member.
type sickColumn struct {
	title    string
	system   spreadSystem
	sickSite int
}

func (b *bench) sickColumns(members int) []sickColumn {
	last := members - 1
	own := []sickColumn{{b.name, spreadDoozer{b.build}, last}}
	if b.alone && !b.hasOld() {
		return own
	}
	etcd := []sickColumn{{sickFollower, spreadEtcd{}, last}, {sickLeader, spreadEtcd{}, 0}}
	return append(own, rival(b, etcd, []sickColumn{{b.old.name, spreadDoozer{b.old}, last}})...)
}

// planSickRound returns the runs of a round, by ailment and column, and in stages. Those of one
// stage run at the same time. A row with a light load is one stage. A cluster with a heavy load runs
// alone, since a wait for a processor would count. The last stage has the clusters whose clients
// wait for seconds anyway.
func (b *bench) planSickRound(ailments []ailment, members int) (cells, stages [][]*sickRun) {
	var waiting []*sickRun
	for _, a := range ailments {
		var row []*sickRun
		for i, column := range b.sickColumns(members) {
			if column.title == sickLeader && !a.hasSickMember() {
				row = append(row, row[i-1]) // one cluster serves both of etcd's columns
				continue
			}
			r := b.newSickRun(column.system, members, column.sickSite)
			r.ailment, row = a, append(row, r)
			switch {
			case a.name == congestion, a.name == narrowLink && column.title == sickLeader:
				waiting = append(waiting, r)
			case !a.hasHeavyLoad() && i > 0:
				stages[len(stages)-1] = append(stages[len(stages)-1], r)
			default:
				stages = append(stages, []*sickRun{r})
			}
		}
		cells = append(cells, row)
	}
	return cells, append(stages, waiting)
}

// measureSickMember measures each selected ailment on new clusters.
func (b *bench) measureSickMember(ctx context.Context, t *table) error {
	members, span := cmp.Or(b.sick.members, 3), b.sick.measuredSpan()
	if members < 3 || members > 7 || span < time.Second {
		return errors.New("-members has to be 3 to 7, and -span at least 1s")
	}
	figures := newSickTable(b.sickColumns(members))
	t.counted, t.parts = true, []*table{figures.pinned, figures.programs, figures.losses}
	t.method = fmt.Sprint(" of ", span)
	ailments := slices.DeleteFunc(allAilments(), func(a ailment) bool { return !b.sick.selects(a) })

	for round := range b.rounds {
		cells, stages := b.planSickRound(ailments, members)
		for _, stage := range stages {
			running := newGroup(ctx)
			for _, r := range stage {
				running.start(func(ctx context.Context) error { return r.measureAilment(ctx, span) })
			}
			if err := running.wait(); err != nil {
				return err
			}
		}
		for i, a := range ailments {
			figures.addRound(a, cells[i])
		}
		b.printProgress("sick, after round %d of %d:\n\n%s", round+1, b.rounds, t)
	}
	figures.addGoals(ailments)
	return nil
}

// sickTable has the parts of the section's table.
type sickTable struct {
	pinned, programs, losses *table

	lateMedian, lateP99 time.Duration // of the packets, in the worst run without an ailment
}

func newSickTable(columns []sickColumn) *sickTable {
	newPart := func(title string) *table {
		t := &table{columns: []string{title}}
		for _, c := range columns {
			t.columns = append(t.columns, c.title)
		}
		return t
	}
	return &sickTable{
		pinned: newPart(pinnedTitle), programs: newPart(programsTitle), losses: newPart(lossesTitle),
	}
}

func sickRow(subject string, k kind) string { return fmt.Sprintf("%s: %ss", subject, k) }

func (a ailment) onsetRow() string { return "most failed requests in the first 10 s: " + a.name }

func (a ailment) failedRow() string { return "most failed requests afterwards: " + a.name }

func (a ailment) lostRow() string { return "most lost sessions: " + a.name }

func (a ailment) pinnedFailedRow() string {
	return "most failed writes at the healthy members, throughout: " + a.name
}

// addRound adds the figures of an ailment, from a run for each column.
func (t *sickTable) addRound(a ailment, runs []*sickRun) {
	for i, r := range runs {
		failed := 0
		for group, part := range map[string]*table{pinnedGroup: t.pinned, programsGroup: t.programs} {
			for _, k := range []kind{writes, reads} {
				part.add(sickRow(a.name, k), 1+i, percentileOf(r.timings[sickRow(group, k)], 99).Seconds()*1e3)
				failed += r.failed[sickRow(group, k)]
			}
		}
		t.losses.add(a.onsetRow(), 1+i, float64(r.failedEarly))
		t.losses.add(a.failedRow(), 1+i, float64(failed-r.failedEarly))
		t.losses.add(a.lostRow(), 1+i, float64(r.lostSessions))
		if a.hasHeavyLoad() {
			t.losses.add(a.pinnedFailedRow(), 1+i, float64(r.failed[sickRow(pinnedGroup, writes)]))
		}

		if a.name == noAilment { // with jitter, packets also wait for earlier ones
			t.lateMedian = max(t.lateMedian, time.Duration(r.late.ValueAtPercentile(50))*time.Microsecond)
			t.lateP99 = max(t.lateP99, time.Duration(r.late.ValueAtPercentile(99))*time.Microsecond)
			t.losses.note = describeLateness(t.lateMedian, t.lateP99)
		}
	}
}

// addGoals allows no lost session, and no failed request in the measured span. It limits each p99
// to a multiple of that of writes in a healthy cluster.
func (t *sickTable) addGoals(ailments []ailment) {
	for _, a := range ailments {
		if a.name == narrowLink {
			t.addNarrowGoals(a)
		}
		if a.hasHeavyLoad() {
			continue
		}
		limit := func(part *table, group string, factor float64) {
			healthy := part.cells[cell{sickRow(noAilment, writes), 1}]
			if len(healthy) == 0 || !slices.Contains(a.hiddenFrom, group) {
				return
			}
			for _, k := range []kind{writes, reads} {
				part.goals = append(part.goals, goal{row: sickRow(a.name, k), most: factor * median(healthy)})
			}
		}
		limit(t.pinned, pinnedGroup, 2)
		limit(t.programs, programsGroup, 3)
		t.losses.goals = append(t.losses.goals, goal{row: a.failedRow()}, goal{row: a.lostRow()})
	}
}

// addNarrowGoals allows no failed write at the healthy members, from the onset. It limits their p99
// to twice that with the member dead.
func (t *sickTable) addNarrowGoals(a ailment) {
	t.losses.goals = append(t.losses.goals, goal{row: a.pinnedFailedRow()})
	if dead := t.pinned.cells[cell{sickRow(deadMember, writes), 1}]; len(dead) > 0 {
		t.pinned.goals = append(t.pinned.goals, goal{row: sickRow(a.name, writes), most: 2 * median(dead)})
	}
}
