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

// section measures what a table of the page shows.
type section struct {
	name    string   // of the table's markers on the page; -only selects the whole table by it
	parts   []string // that -only selects
	peers   bool     // it has etcd
	rounds  int      // unless -rounds is given
	title   string   // of the column with the rows' names
	measure measurement
	goals   []goal
}

// leastRounds is how many rounds a table needs to be published.
const leastRounds = 3

// Rows that have goals.
const (
	someWritesRow      = "writes per second, 64 concurrent"
	manyWritesRow      = "writes per second, 256 concurrent"
	someReadsRow       = "reads per second, 64 concurrent"
	loneWriteMicrosRow = "a sequential write, median, µs"
)

// plan returns all sections. Nodes have journals and are in the durable mode, and etcd has its
// defaults, except in "inmemory".
func (b *bench) plan() []section {
	requests, all := []string{"set", "get"}, []string{"set", "get", "watch", "kill"}
	headline := []string{"set", "get", "kill"}
	doozer, etcd := b.settled(3), rival(b, startEtcd(false), b.old.settled(3))
	secureEtcd := rival(b, startSecureEtcd, afterSettling(b.old.shipped()))
	restart := []goal{{row: restartRow, to: 2, most: 1}, {row: restartBytesRow, most: 100}}
	return slices.Concat([]section{
		{headlineTable, headline, true, 3, "three nodes, on disk, with TLS and a user",
			b.compare(b.disk, b.only.selected(headline...), afterSettling(b.shipped()), secureEtcd), []goal{
				{row: someWritesRow, to: 2, least: 4},
				{row: someReadsRow, to: 2, least: 20},
				{row: writePause, most: killPauseGoal},
				{row: readPause, most: killPauseGoal},
			}},
		{"durable", all, true, 3, "three nodes, on disk, without TLS",
			b.compare(b.disk, b.only.selected(all...), doozer, etcd, startBareLoop), []goal{
				{row: someWritesRow, to: 2, least: 5},
				{row: manyWritesRow, to: 2, least: 5},
				{row: loneWriteMicrosRow, to: 2, most: 0.4},
				{row: someWritesRow, to: 3, least: 0.8},
				{row: manyWritesRow, to: 3, least: 0.8},
				{row: loneWriteMicrosRow, to: 3, most: 1 / 0.8},
				{row: someReadsRow, to: 2, least: 15},
				{row: watchRow, to: 2, least: 3},
				{row: writePause, most: killPauseGoal},
				{row: readPause, most: killPauseGoal},
			}},
		{"mixed", []string{mixPart, burstPart}, true, 5, "three nodes, on disk",
			b.compare(b.disk, b.only.selected(mixPart, burstPart), doozer, etcd), mixedGoals()},
		{"sick", nil, true, 3, "", b.measureSickMember, nil},
		{"inmemory", nil, true, 3, "three nodes, in memory",
			b.compare(b.temp, []string{"set"}, b.inMemory(3), rival(b, startEtcd(true), b.old.inMemory(3))), []goal{
				{row: someWritesRow, to: 2, least: 10},
				{row: manyWritesRow, to: 2, least: 10},
				{row: loneWriteMicrosRow, to: 2, most: 0.25},
			}},
		{etcdAPITable, nil, true, 3, "three nodes, on disk, with TLS and a user, by etcd's client", b.compareEtcdAPI, nil},
		{"httpwatch", nil, true, 3, "three nodes, on disk", b.compareHTTPWatchers, []goal{
			{row: rowOfWatchers(b.watchers, lastWatcherRow), to: 2, most: 0.5},
			{row: rowOfWatchers(b.watchers, watcherMemoryRow), to: 2, most: 1},
			{row: tenfoldTimeRow, most: 10},
			{row: tenfoldCPURow, most: 10},
		}},
		{"neighbours", []string{largeWritesPart, deletionsPart}, true, 3, "three nodes, on disk",
			b.compareNeighbours, neighbourGoals()},
		{"restart100mb", nil, true, 3, "three nodes, 100 MB", b.compareRestarts(100_000), restart},
		{"restart1gb", nil, true, 3, "three nodes, 1 GB", b.compareRestarts(1_000_000), restart},
		{"requests", requests, false, 3, "concurrent requests", b.measureRequests, nil},
		{"members", []string{"sessions", "sizes"}, false, 3, "a cluster", b.measureMembers, []goal{
			{row: "of 5 members", to: 2, least: 0.7},
			{row: "of 7 members", to: 2, least: 0.5},
		}},
	}, b.fleetSections(), []section{
		{"failover", nil, false, 3, "with TLS and a user, the clients' node", b.measureFailover, nil},
		{"memory", nil, false, 3, "memory of a node for", b.measureMemory, nil},
		{"growth", nil, false, 3, "operation", b.measureGrowth, nil},
		{restTable, nil, false, 3, restTitle, b.measureRest, nil},
		{"regions", regionParts(), true, 3, "", b.measureRegions, nil},
		{"near", nil, false, 3, "Go clients, without TLS", b.measureNearNodes, nil},
	})
}

// allParts returns all names that -only accepts.
func allParts() (names []string) {
	for _, s := range new(bench).plan() {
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
// The parts "set" and "get" are in tables with etcd and in one without. -peers chooses.
func (b *bench) selectedParts(s section) (parts []string, selected bool) {
	switch {
	case slices.Contains(b.without, s.name), b.peers && !s.peers:
		return nil, false
	case b.only.selects(s.name):
		return s.parts, true
	}
	parts = b.only.selected(s.parts...)
	if s.peers && !b.peers {
		parts = slices.DeleteFunc(parts, func(part string) bool { return kindOfPart[part] != "" })
	}
	return parts, len(parts) > 0
}

// selectSections returns the selected sections. If there is a page, it needs a place for the table
// of each, and the table has to be complete.
func (b *bench) selectSections() (sections []selection, err error) {
	if b.out != "" && len(b.systems)+len(b.faults) > 0 {
		return nil, fmt.Errorf("only a whole table can replace that in %s: omit -systems and -faults", b.out)
	}
	if b.out != "" && !b.sick.isDefault() {
		return nil, fmt.Errorf("only the default table can replace that in %s: omit -ailments, -members, -span and -alone", b.out)
	}
	if b.readme != "" {
		if _, err := pageWith(b.readme, headlineMarker, ""); err != nil {
			return nil, err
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
		own.only, own.rounds = parts, cmp.Or(b.rounds, s.rounds)
		sections = append(sections, selection{own.plan()[i], &own})

		switch {
		case b.out == "":
			continue
		case len(parts) < len(s.parts):
			return nil, fmt.Errorf("only a whole table can replace that in %s: use -only %s", b.out, s.name)
		case own.rounds < leastRounds:
			return nil, fmt.Errorf("the table %s needs at least %d rounds to replace that in %s", s.name, leastRounds, b.out)
		}
		if _, err := pageWith(b.out, s.name, ""); err != nil {
			return nil, err
		}
	}

	if len(sections) == 0 {
		return nil, errors.New("nothing to measure: -only, -without and -peers leave no table")
	}
	return sections, nil
}
