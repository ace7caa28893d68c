package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// measurement fills a table.
type measurement func(ctx context.Context, t *table) error

// section measures what a table of the appendix shows.
type section struct {
	name    string   // of the table's markers there; -only selects the whole table by it
	parts   []string // that -only selects
	peers   bool     // it has etcd
	title   string   // of the column with the rows' names
	measure measurement
	goals   []goal
}

// usualRounds is how many rounds a table has, unless it is long and only in the appendix.
const usualRounds = 3

// leastRounds returns how many rounds the table needs to be published, which is also the default.
func (s section) leastRounds() int {
	switch s.name {
	case "neighbours", "httpwatch", "members", "fleet", "fleetscripts", fleetLocksSection, "restart100mb", "restart1gb", restSection,
		etcdCallsSection:
		return 1
	}
	return usualRounds
}

// Rows that have goals.
const (
	someWritesRow      = "writes per second, 64 concurrent"
	someReadsRow       = "reads per second, 64 concurrent"
	loneWriteMicrosRow = "a sequential write, median, µs"
)

// The tables that the page summarizes.
const (
	secureSection   = "secure"
	valuesSection   = "values"
	failoverSection = "failover"
	sickSection     = "sick"
	regionsSection  = "regions"
)

const secureTitle = "three nodes, on disk, with TLS and a user"

// plan returns all sections. Nodes have journals and are in the durable mode, and etcd has its
// defaults.
func (b *bench) plan() []section {
	headline := []string{"set", "get", "kill"}
	plain := []starter{b.settled(3), rival(b, startEtcd, b.old.settled(3))}
	secure := append([]starter{afterSettling(b.shipped())},
		rival(b, []starter{b.startEtcdAPI, startSecureEtcd}, []starter{afterSettling(b.old.shipped())})...)
	restart := []goal{{row: restartRow, to: 2, most: 1}, {row: restartBytesRow, most: 100}}
	return slices.Concat([]section{
		{secureSection, headline, true, secureTitle, b.compare(b.only.selected(headline...), secure...), []goal{
			{row: someWritesRow, to: 3, least: 4},
			{row: someReadsRow, to: 3, least: 20},
			{row: writePause, most: killPauseGoal},
			{row: readPause, most: killPauseGoal},
			{row: someWritesRow, column: 2, to: 3, least: 1},
			{row: someReadsRow, column: 2, to: 3, least: 1},
			{row: loneWriteMicrosRow, column: 2, to: 3, most: 1},
		}},
		b.writersTable(),
		b.valuesSection(),
		b.etcdCallsSection(),
		{failoverSection, failoverParts(), true, "", b.measureFailover, nil},
		{starvedSection, nil, true, starvedTitle, b.measureStarved, []goal{{row: starvedLostRow}}},
		{sickSection, nil, true, "", b.measureSickMember, nil},
		{regionsSection, regionParts(), true, "", b.measureRegions, nil},
		{restSection, restParts(), true, "", b.measureRest, nil},
		{"watch", nil, true, "three nodes, on disk", b.compare([]string{"watch"}, plain...), []goal{
			{row: watchRow, to: 2, least: 3},
		}},
		{"httpwatch", nil, true, "three nodes, on disk", b.compareHTTPWatchers, []goal{
			{row: rowOfWatchers(b.watchers, lastWatcherRow), to: 2, most: 0.5},
			{row: rowOfWatchers(b.watchers, watcherMemoryRow), to: 2, most: 1},
			{row: tenfoldTimeRow, most: 10},
			{row: tenfoldCPURow, most: 10},
		}},
		b.rolloutSection(),
		{clientsTable, nil, false, clientsTitle, b.measureClients, nil},
		{librariesSection, nil, !b.hasOld(), librariesTitle, b.measureLibraries, librariesGoals()},
		{recipesSection, nil, !b.hasOld(), secureTitle, b.measureRecipes, nil},
		{"neighbours", []string{largeWritesPart, deletionsPart, limitedLinksPart}, true, "three nodes, on disk",
			b.compareNeighbours, neighbourGoals()},
		{"restart100mb", nil, true, "three nodes, 100 MB", b.compareRestarts(100_000), restart},
		{"restart1gb", nil, true, "three nodes, 1 GB", b.compareRestarts(1_000_000), restart},
		{"members", []string{"sessions", "sizes"}, false, "a cluster", b.measureMembers, []goal{
			{row: "of 5 members", to: 2, least: 0.7},
			{row: "of 7 members", to: 2, least: 0.5},
		}},
	}, b.everydaySections(), b.fleetSections(), []section{
		{fleetLocksSection, nil, !b.hasOld(), "", b.measureFleetLocks, nil},
		{"memory", nil, false, "memory of a node for", b.measureMemory, nil},
		{"growth", nil, false, "operation", b.measureGrowth, nil},
	}, rival(b, nil, b.unpublishedSections()))
}

// allParts returns all names that -only accepts.
func allParts() (names []string) {
	b := new(bench)
	for _, s := range append(b.plan(), b.unpublishedSections()...) {
		for _, name := range append([]string{s.name}, s.parts...) {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// only is the parts that are selected; empty: all.
type only []string

// Set is for package flag.
func (o *only) Set(list string) error { return o.addNames(list, allParts()) }

// addNames adds names that are separated by commas. Each has to be a known one.
func (o *only) addNames(list string, known []string) error {
	for name := range strings.SplitSeq(list, ",") {
		if !slices.Contains(known, name) {
			return fmt.Errorf("there is no %q; there are %s", name, strings.Join(known, ", "))
		}
		*o = append(*o, name)
	}
	return nil
}

func (o only) selects(part string) bool { return len(o) == 0 || slices.Contains(o, part) }

// selected returns those of some parts that are selected.
func (o only) selected(parts ...string) []string {
	return slices.DeleteFunc(slices.Clone(parts), func(part string) bool { return !o.selects(part) })
}

// selection is a section, and the settings with which it is measured.
type selection struct {
	section
	bench *bench
}

// selectedParts returns the parts of a section that are selected, and whether to measure it at all.
func (b *bench) selectedParts(s section) (parts []string, selected bool) {
	switch {
	case slices.Contains(b.without, s.name), b.peers && !s.peers:
		return nil, false
	case b.only.selects(s.name):
		return s.parts, true
	}
	parts = b.only.selected(s.parts...)
	return parts, len(parts) > 0
}

// selectSections returns the selected sections. If there is a page, its appendix needs a place for the
// table of each, and the table has to be complete.
func (b *bench) selectSections() (sections []selection, err error) {
	if b.out != "" && len(b.faults)+len(b.lockFleets.kinds)+len(b.lockFleets.balancers)+len(b.lockFleets.sizes) > 0 {
		return nil, fmt.Errorf("only a whole table can replace that in %s: omit -faults, -languages, -balancers and -sizes", b.out)
	}
	if b.out != "" && b.rows != nil {
		return nil, fmt.Errorf("only a whole table can replace that in %s: omit -rows", b.out)
	}
	if b.out != "" && (b.alone || !b.sick.isPublishable()) {
		return nil, fmt.Errorf("only the default table can replace that in %s: omit -ailments, -members, -alone and a -span below %v",
			b.out, sickWarm)
	}
	if b.oldClients != "" && (b.out != "" || !slices.Equal(b.only, only{clientsTable})) {
		return nil, fmt.Errorf("-old-clients needs -only %s, and only prints: omit -o", clientsTable)
	}
	if err := b.checkSummaryMarkers(); err != nil {
		return nil, err
	}
	for _, s := range b.unpublishedSections() {
		if slices.Contains(b.only, s.name) && !b.hasOld() {
			return nil, fmt.Errorf("-only %s compares two builds, and needs -against", s.name)
		}
	}
	plan := b.plan()
	for _, name := range b.without {
		if !slices.ContainsFunc(plan, func(s section) bool { return s.name == name }) {
			return nil, fmt.Errorf("-without takes whole tables, and %s is a part of one", name)
		}
	}

	for i, s := range plan {
		parts, selected := b.selectedParts(s)
		if !selected {
			continue
		}
		own := *b
		own.only, own.rounds = parts, cmp.Or(b.rounds, rival(b, s.leastRounds(), usualRounds))
		sections = append(sections, selection{own.plan()[i], &own})

		switch {
		case b.out == "":
			continue
		case len(parts) < len(s.parts):
			return nil, fmt.Errorf("only a whole table can replace that in %s: use -only %s", b.out, s.name)
		case own.rounds < s.leastRounds():
			return nil, fmt.Errorf("the table %s needs at least %d rounds to replace that in %s", s.name, s.leastRounds(), b.out)
		}
		if _, err := pageWith(b.appendixPath(), s.name, ""); err != nil {
			return nil, err
		}
	}

	if len(sections) == 0 {
		return nil, errors.New("nothing to measure: -only, -without and -peers leave no table")
	}
	return sections, nil
}
