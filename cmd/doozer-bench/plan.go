package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// section measures what a table of the page shows.
type section struct {
	name    string   // of the table's markers on the page
	parts   []string // that -only selects
	peers   bool     // it is for -peers
	measure func(context.Context, *bench) (*table, error)
}

func plan() []section {
	return []section{
		{"requests", []string{"set", "get"}, false, measureRequests},
		{"cluster", []string{"watch", "kill", "slow"}, false, measureCluster},
		{"members", []string{"sessions", "members"}, false, measureMembers},
		{"growth", []string{"growth"}, false, measureGrowth},
		{"restarts", []string{"restarts"}, false, measureRestarts},
		{"memory", []string{"memory"}, false, measureMemory},
		{"peers", []string{"set", "get", "watch", "kill", "slow"}, true, measurePeers},
		{"durable", []string{"durable"}, true, measureDurable},
		{"etcdapi", []string{"etcdapi"}, true, measureEtcdAPI},
	}
}

// allParts returns all names that -only accepts.
func allParts() (names []string) {
	for _, s := range plan() {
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

func (o only) String() string { return strings.Join(o, ",") }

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
	return slices.DeleteFunc(parts, func(part string) bool { return !o.selects(part) })
}

// selectSections returns the selected sections. If there is a page, it needs a place for the table
// of each, and the table has to be complete.
func (b *bench) selectSections() (sections []section, err error) {
	for _, s := range plan() {
		if s.peers != b.peers || !slices.ContainsFunc(s.parts, b.only.selects) {
			continue
		}
		for _, part := range s.parts {
			if b.out != "" && !b.only.selects(part) {
				return nil, fmt.Errorf("-o replaces whole tables, so -only needs all of %s", strings.Join(s.parts, ","))
			}
		}
		sections = append(sections, s)
	}
	if len(sections) == 0 {
		return nil, errors.New("nothing to measure: some parts need -peers, and others must not have it")
	}
	if b.out == "" {
		return sections, nil
	}

	page, err := os.ReadFile(b.out)
	for _, s := range sections {
		if err == nil {
			_, err = replaceBlock(string(page), s.name, "")
		}
	}
	return sections, err
}
