package main

import (
	"embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// mutant is a planted bug.
type mutant struct {
	name  string
	rule  string // the rule that it breaks
	edits []edit

	// script is a test of consensus or consensus/sim that fails with the bug, if
	// random schedules find it rarely or never.
	script string

	quick bool // found so soon that every `make mutants` plants it
}

// edit replaces text that occurs exactly once in a file.
type edit struct {
	file     string   // relative to the module's root
	old, new []string // lines; the first and the last may be parts of lines
}

// group is the mutants for a part of the protocol.
type group struct {
	part    string
	mutants []mutant
}

// applyEdits reads the files of a mutant from the module at root, and returns the edited texts by
// path.
func (m *mutant) applyEdits(root string) (map[string]string, error) {
	files := make(map[string]string)
	for _, e := range m.edits {
		path := filepath.Join(root, filepath.FromSlash(e.file))
		text, ok := files[path]
		if !ok {
			b, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			text = string(b)
		}
		old := strings.Join(e.old, "\n")
		if n := strings.Count(text, old); n != 1 {
			return nil, fmt.Errorf("what it replaces stands %d times in %s, not once:\n%s", n, e.file, old)
		}
		files[path] = strings.Replace(text, old, strings.Join(e.new, "\n"), 1)
	}
	return files, nil
}

// chooseMutants returns the wanted mutants of all groups.
func chooseMutants(groups []group, wanted func(*mutant) bool) (chosen []*mutant) {
	for _, g := range groups {
		for _, m := range g.mutants {
			if wanted(&m) {
				chosen = append(chosen, &m)
			}
		}
	}
	return chosen
}

// The bugs are in files of this form:
//
//	part  the title of this part of the table
//
//	bug   its name
//	rule  the rule that it breaks
//	quick                       every `make mutants` plants it
//	test  TestScriptOfItsOwn
//	in    consensus/paxos.go
//	-one or more lines that occur exactly once in that file
//	+their replacement, or nothing
//
// The first and the last line may be parts of lines. Each further edit, in the same file or in
// another one, begins with its own "in".

//go:embed bugs
var bugFiles embed.FS

// loadBugs reads all bugs. The first one is the unchanged code, as a control.
func loadBugs() ([]group, error) {
	groups := []group{{"Control", []mutant{{name: "none"}}}}
	for _, file := range []string{
		"words", "agreement", "coordinators", "proposals", "skips", "liveness",
		"membership", "reads", "holds", "read_leases", "paces", "distances", "retirement", "store",
	} {
		path := "bugs/" + file + ".txt"
		text, err := bugFiles.ReadFile(path)
		if err != nil {
			return nil, err
		}
		g, err := parseBugs(string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		groups = append(groups, g)
	}
	return groups, nil
}

// parseBugs parses a file with bugs.
func parseBugs(text string) (group, error) {
	var g group
	for i, line := range strings.Split(text, "\n") {
		if err := g.parseLine(line); err != nil {
			return g, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	return g, nil
}

// parseLine adds the content of a line.
func (g *group) parseLine(line string) error {
	if line == "" {
		return nil
	}
	var m *mutant
	var e *edit
	if n := len(g.mutants); n > 0 {
		m = &g.mutants[n-1]
		if n := len(m.edits); n > 0 {
			e = &m.edits[n-1]
		}
	}

	key, rest, _ := strings.Cut(line, " ")
	rest = strings.TrimSpace(rest)
	switch {
	case key == "part":
		g.part = rest
	case key == "bug":
		g.mutants = append(g.mutants, mutant{name: rest})
	case m == nil:
		return errors.New("no bug yet")
	case key == "rule":
		m.rule = rest
	case key == "quick":
		m.quick = true
	case key == "test":
		m.script = rest
	case key == "in":
		m.edits = append(m.edits, edit{file: rest})
	case e == nil:
		return errors.New("in no file yet")
	case line[0] == '-':
		e.old = append(e.old, line[1:])
	case line[0] == '+':
		e.new = append(e.new, line[1:])
	default:
		return fmt.Errorf("what is %q?", key)
	}
	return nil
}
