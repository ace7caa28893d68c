package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha/doozer/internal/test/kit/require"
)

// Only the events from the start of the quota count, and a loss just after its end.
func TestStarvedTable(t *testing.T) {
	a, b := new(goHolder), new(goHolder)
	r := &starvedRun{bench: &bench{quota: usualQuota}, holders: []fmt.Stringer{a, b}}
	a.noteEvent(lostEvent + heldEvent + "1\n")
	readEvents := r.eventsFromNow()
	a.noteEvent("300\n" + lostEvent + failedEvent + "100\n")
	b.noteEvent("200\n")
	r.phases = r.bench.starvedPhases()
	r.phases[0].calls = readEvents()
	b.noteEvent(lostEvent + "1\n")
	r.phases[0].events = readEvents()
	r.phases[1].events = strings.Repeat(lostEvent+heldEvent, 3)

	figures := &table{columns: []string{starvedTitle, doozerColumn}}
	r.addFigures(figures.column(1))
	require.Contains(t, figures.String(), formatRow(starvedLostRow, "2")+formatRow(starvedFailedRow, "1")+
		formatRow(starvedCallsRow, "3")+formatRow(starvedMedianRow, "200")+
		formatRow(smallerQuotaRow, "2")+formatRow(starvedLostRow+withSmallerQuota, "3"))
}
