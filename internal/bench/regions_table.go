package main

import (
	"fmt"
	"slices"
	"time"
)

// The rows of the means.
const (
	loneWriteRow      = "a sequential write, ms"
	mixedWriteRow     = "a write, while all sites read and write, ms"
	changingReadRow   = "a read of a file that the first site writes, ms"
	mixedReadRow      = "a read, while all sites write another file, ms"
	watchElsewhereRow = "from a write to a watcher at another site, ms"
	lockRow           = "a lock is passed on, ms"
	lastDeathRow      = "pause when the third site dies, ms"
)

// The other rows.
const (
	nearReadRow     = "a read of an unchanged file, at the slower of the first two sites, median, ms"
	firstDeathRow   = "longest pause when the first site dies, ms"
	otherDeathRow   = "longest pause when the second site dies, ms"
	returnRow       = "longest pause when a site returns, ms"
	badLineWriteRow = "on a lossy link: a write, p99, ms"
	badLineReadRow  = "on a lossy link: a read, p99, ms"
	badLineFailsRow = "most requests that fail on a lossy link"
	failsRow        = "most requests that fail on a healthy link"
)

// regionTable returns the figures and goals of a topology.
func regionTable(rounds ...regionRound) *table {
	doozer, etcd := rounds[0][0], rounds[0][1]
	t := &table{
		columns: []string{doozer.title, doozer.system.String(), etcd.system.String(), "limit"},
		goals:   regionGoals(doozer.topology),
	}
	var median, p99 time.Duration // of the lateness, in the worst round
	for _, round := range rounds {
		for i, s := range round {
			s.addFigures(t.column(1 + i))
			median = max(median, time.Duration(s.late.ValueAtPercentile(50))*time.Microsecond)
			p99 = max(p99, time.Duration(s.late.ValueAtPercentile(99))*time.Microsecond)
		}
		for _, row := range []string{loneWriteRow, mixedWriteRow, watchElsewhereRow, lockRow} {
			t.add(row, 3, meanOfSites(round[0].timings[row]).limit.Seconds()*1e3)
		}
	}
	t.note = describeLateness(median, p99)
	return t
}

// addFigures adds a figure to each row that was measured.
func (s *spread) addFigures(add record) {
	addTime := func(row string, d time.Duration) { add(row, d.Seconds()*1e3) }
	for _, row := range []string{loneWriteRow, mixedWriteRow} {
		addTime(row, meanOfSites(s.timings[row]).took)
	}
	if reads := s.timings[mixedReadRow]; reads != nil {
		addTime(nearReadRow, max(percentileOf(reads[:1], 50), percentileOf(reads[1:2], 50)))
	}
	for _, row := range []string{changingReadRow, mixedReadRow, watchElsewhereRow, lockRow, lastDeathRow} {
		addTime(row, meanOfSites(s.timings[row]).took)
	}
	for _, row := range []string{firstDeathRow, otherDeathRow, returnRow} {
		addTime(row, percentileOf(s.timings[row], 100))
	}

	all := 0
	for _, count := range s.failed {
		all += count
	}
	onBadLine := s.failed[badLineWriteRow] + s.failed[badLineReadRow]
	add(failsRow, float64(all-onBadLine))
	add(badLineFailsRow, float64(onBadLine))
	add("on a lossy link: packets lost", float64(s.lost))
	addTime(badLineWriteRow, percentileOf(s.timings[badLineWriteRow], 99))
	addTime(badLineReadRow, percentileOf(s.timings[badLineReadRow], 99))
}

// meanOf returns the mean of some timings. Without any, no request has been answered in time.
func meanOf(timings []timing) (mean timing) {
	if len(timings) == 0 {
		return timing{took: regionTimeout}
	}
	for _, t := range timings {
		mean.took, mean.limit = mean.took+t.took, mean.limit+t.limit
	}
	return timing{mean.took / time.Duration(len(timings)), mean.limit / time.Duration(len(timings))}
}

// meanOfSites gives the same weight to each site that has timings.
func meanOfSites(bySite [][]timing) timing {
	var means []timing
	for _, timings := range bySite {
		if len(timings) > 0 {
			means = append(means, meanOf(timings))
		}
	}
	return meanOf(means)
}

// percentileOf returns the time that so many percent of the timings of all sites do not exceed.
func percentileOf(bySite [][]timing, percent int) time.Duration {
	var times []time.Duration
	for _, t := range slices.Concat(bySite...) {
		times = append(times, t.took)
	}
	if len(times) == 0 {
		return regionTimeout
	}
	slices.Sort(times)
	return times[(len(times)*percent+99)/100-1]
}

// On a quiet machine packets are late by about 0.1 ms. Beyond these bounds the nodes have waited
// for the processors, too, and all figures are too high.
const (
	trustedMedianLateness = 300 * time.Microsecond
	trustedP99Lateness    = 5 * time.Millisecond
)

const busyWarning = "**The machine was too busy: do not trust these figures.**"

// describeLateness says whether the figures can be trusted.
func describeLateness(median, p99 time.Duration) string {
	text := fmt.Sprintf("Packets were late by %s ms (median) and %s ms (p99).",
		formatFigure(median.Seconds()*1e3), formatFigure(p99.Seconds()*1e3))
	if median > trustedMedianLateness || p99 > trustedP99Lateness {
		text += " " + busyWarning
	}
	return text
}

// regionGoals returns the goals of a topology. Column 2 has etcd, and column 3 the limit.
func regionGoals(t *topology) (goals []goal) {
	atMost := func(most float64, to int, rows ...string) {
		for _, row := range rows {
			goals = append(goals, goal{row: row, to: to, most: most})
		}
	}

	atMost(1, 2, loneWriteRow, mixedWriteRow, changingReadRow, mixedReadRow, watchElsewhereRow, lockRow)

	switch t {
	case zones: // as on one machine
		atMost(killPauseGoal, 0, lastDeathRow, firstDeathRow, otherDeathRow, returnRow)
	case continent, world:
		atMost(1.4, 3, loneWriteRow, mixedWriteRow)
		atMost(2, 0, nearReadRow) // from memory: a round trip takes ten times that
		atMost(1, 2, lastDeathRow)
		// The death of etcd's leader usually costs twice this. A single election is too random to
		// compare with.
		atMost(map[*topology]float64{continent: 700, world: 950}[t], 0, firstDeathRow, otherDeathRow, returnRow)
	}

	atMost(0, 0, failsRow, badLineFailsRow)
	atMost(1, 2, badLineWriteRow)
	return goals
}
