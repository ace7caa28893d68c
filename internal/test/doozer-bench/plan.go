package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
)

// measurement fills a table.
type measurement func(ctx context.Context, t *table) error

// section measures what a table of the page shows.
type section struct {
	name    string   // of the table's markers on the page
	parts   []string // that -only selects
	peers   bool     // it is for -peers
	title   string   // of the column with the rows' names
	measure measurement
	goals   []goal
}

// plan returns all sections. Of the peers, neither waits for a disk, except in "durable",
// "httpwatch" and restarts. There, writes are on disk at a majority of the nodes.
func (b *bench) plan() []section {
	const (
		someWrites, manyWrites = "writes a second, 64 outstanding", "writes a second, 256 outstanding"
		loneWrite              = "a lone write, median, µs"
	)
	requests, faults := []string{"set", "get"}, []string{"watch", "kill", "slow"}
	both := slices.Concat(requests, faults)
	restart := []goal{{row: restartRow, to: 2, most: 1}, {row: restartBytesRow, most: 100}}
	return []section{
		{"requests", requests, false, "outstanding requests", b.measureRequests, nil},
		{"cluster", faults, false, "three nodes", b.compare("", b.only.selected(faults...), b.inMemory(3)), []goal{
			{row: writePause, most: 150},
			{row: readPause, most: 150},
		}},
		{"members", []string{"sessions", "members"}, false, "a cluster", b.measureMembers, []goal{
			{row: "of 5 members", to: 2, least: 0.7},
			{row: "of 7 members", to: 2, least: 0.5},
		}},
		{"growth", []string{"growth"}, false, "operation", b.measureGrowth, nil},
		{"restarts", []string{"restarts"}, false, "seconds", b.measureRestarts, nil},
		{"fleet", []string{fleetOverTCP, fleetOverHTTP}, false, humanize.Comma(int64(b.programs)) + " programs",
			b.measureFleet, fleetGoals()},
		{"memory", []string{"memory"}, false, "memory of a node for", b.measureMemory, nil},
		{"peers", both, true, "three nodes, in memory",
			b.compare(b.temp, b.only.selected(both...), b.inMemory(3), startEtcd(true)), []goal{
				{row: someWrites, to: 2, least: 10},
				{row: "reads a second, 64 outstanding", to: 2, least: 15},
				{row: loneWrite, to: 2, most: 0.25},
				{row: watchRow, to: 2, least: 3},
				{row: writePause, most: 150},
			}},
		{"durable", []string{"durable"}, true, "three nodes, on disk",
			b.compare(b.disk, []string{"set"}, b.journaled(true), startEtcd(false), startBareLoop), []goal{
				{row: someWrites, to: 2, least: 5},
				{row: manyWrites, to: 2, least: 5},
				{row: loneWrite, to: 2, most: 0.4},
				{row: someWrites, to: 3, least: 0.8},
				{row: manyWrites, to: 3, least: 0.8},
				{row: loneWrite, to: 3, most: 1 / 0.8},
			}},
		{"httpwatch", []string{"httpwatch"}, true, "three nodes, on disk", b.compareHTTPWatchers, []goal{
			{row: rowOfWatchers(b.programs, lastWatcherRow), to: 2, most: 0.5},
			{row: rowOfWatchers(b.programs, watcherMemoryRow), to: 2, most: 1},
			{row: tenfoldTimeRow, most: 10},
			{row: tenfoldCPURow, most: 10},
		}},
		{"restart100mb", []string{"restart100mb"}, true, "three nodes, 100 MB", b.compareRestarts(100_000), restart},
		{"restart1gb", []string{"restart1gb"}, true, "three nodes, 1 GB", b.compareRestarts(1_000_000), restart},
		{"etcdapi", []string{"etcdapi"}, true, "three nodes, by etcd's client",
			b.compare(b.temp, []string{"set", "get", "watch"}, b.startEtcdAPI, startEtcd(true)), []goal{
				{row: manyWrites, to: 2, least: 2},
				{row: "reads a second, 256 outstanding", to: 2, least: 1.3},
				{row: loneWrite, to: 2, most: 1},
				{row: "a lone read, median, µs", to: 2, most: 1},
				{row: watchRow, to: 2, least: 2},
			}},
	}
}

// allParts returns all names that -only accepts.
func allParts() (names []string) {
	for _, s := range new(bench).plan() {
		for _, part := range s.parts {
			if !slices.Contains(names, part) {
				names = append(names, part)
			}
		}
	}
	return names
}

// only is the parts that are selected; empty: all.
type only []string

// Set is for package flag.
func (o *only) Set(list string) error {
	for name := range strings.SplitSeq(list, ",") {
		if !slices.Contains(allParts(), name) {
			return fmt.Errorf("there is no %q; there are %s", name, strings.Join(allParts(), ", "))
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

// selectSections returns the selected sections. If there is a page, it needs a place for the table
// of each, and the table has to be complete.
func (b *bench) selectSections() (sections []section, err error) {
	for _, s := range b.plan() {
		selected := len(b.only.selected(s.parts...))
		if s.peers != b.peers || selected == 0 {
			continue
		}
		sections = append(sections, s)
		if b.out == "" {
			continue
		}

		if selected < len(s.parts) {
			return nil, fmt.Errorf("-o replaces whole tables, so -only needs all of %s", strings.Join(s.parts, ","))
		}
		if _, err := b.pageWith(s.name, ""); err != nil {
			return nil, err
		}
	}

	if len(sections) == 0 {
		return nil, errors.New("nothing to measure: some parts need -peers, and others must not have it")
	}
	return sections, nil
}
