package main

import (
	"embed"
	"fmt"

	"github.com/ha/doozer/internal/test/kit/planted"
)

// chooseMutants returns the wanted mutants of all groups.
func chooseMutants(groups []planted.Group, wanted func(*planted.Bug) bool) (chosen []*planted.Bug) {
	for _, g := range groups {
		for _, m := range g.Bugs {
			if wanted(&m) {
				chosen = append(chosen, &m)
			}
		}
	}
	return chosen
}

//go:embed bugs
var bugFiles embed.FS

// loadBugs reads all bugs. The first one is the unchanged code, as a control.
func loadBugs() ([]planted.Group, error) {
	groups := []planted.Group{{Part: "Control", Bugs: []planted.Bug{{Name: "none"}}}}
	for _, file := range []string{
		"words", "agreement", "coordinators", "proposals", "skips", "liveness",
		"membership", "reads", "holds", "read_leases", "paces", "distances", "slow_networks", "sickness", "weak_members",
		"retirement", "rests", "store",
	} {
		path := "bugs/" + file + ".txt"
		text, err := bugFiles.ReadFile(path)
		if err != nil {
			return nil, err
		}
		g, err := planted.Parse(string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		groups = append(groups, g)
	}
	return groups, nil
}
