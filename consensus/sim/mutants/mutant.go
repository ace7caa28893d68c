package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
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

// chooseMutants returns the mutants whose names contain one of parts, or all mutants if there are
// no parts.
func chooseMutants(groups []group, parts []string) []group {
	var out []group
	for _, g := range groups {
		g.mutants = slices.DeleteFunc(slices.Clone(g.mutants), func(m mutant) bool {
			return len(parts) > 0 && !slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(m.name, part) })
		})
		if len(g.mutants) > 0 {
			out = append(out, g)
		}
	}
	return out
}
