// Package planted reads and applies planted bugs: edits of the source that a simulator has to find.
// The go command gets the edited copies by -overlay, so the files themselves do not change.
//
// The bugs are in files of this form:
//
//	part  the title of this part of the table
//
//	bug   its name
//	rule  the rule that it breaks
//	quick                       every `make mutants` plants it
//	test  TestScriptOfItsOwn
//	fails a regular expression  for the failure that it causes
//	in    consensus/paxos.go
//	-one or more lines that occur exactly once in that file
//	+their replacement, or nothing
//
// The first and the last line may be parts of lines. Each further edit, in the same file or in
// another one, begins with its own "in".
package planted

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// Bug is a planted bug.
type Bug struct {
	Name  string
	Rule  string // the rule that it breaks
	Edits []Edit

	// Script is a test that fails with the bug, if random schedules find it rarely or never.
	Script string

	// Fails is a regular expression for the failure that the bug causes. A simulation without exact
	// replay needs it, since a failure by chance would count as a find.
	Fails string

	Quick bool // found so soon that every `make mutants` plants it
}

// Edit replaces text that occurs exactly once in a file.
type Edit struct {
	File     string   // relative to the module's root
	Old, New []string // lines; the first and the last may be parts of lines
}

// Group is the bugs for a part of the protocol.
type Group struct {
	Part string
	Bugs []Bug
}

// Apply reads the files of a bug from the module at root, and returns the edited texts by
// path.
func (b *Bug) Apply(root string) (map[string]string, error) {
	files := make(map[string]string)
	for _, e := range b.Edits {
		path := filepath.Join(root, filepath.FromSlash(e.File))
		text, ok := files[path]
		if !ok {
			source, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			text = string(source)
		}
		old := strings.Join(e.Old, "\n")
		if n := strings.Count(text, old); n != 1 {
			return nil, fmt.Errorf("what it replaces stands %d times in %s, not once:\n%s", n, e.File, old)
		}
		files[path] = strings.Replace(text, old, strings.Join(e.New, "\n"), 1)
	}
	return files, nil
}

// WriteOverlay writes the edited files to dir. It returns the file for the go command's -overlay.
func (b *Bug) WriteOverlay(root, dir string) (string, error) {
	files, err := b.Apply(root)
	if err != nil {
		return "", err
	}

	replace := make(map[string]string)
	for path, text := range files {
		to := filepath.Join(dir, strconv.Itoa(len(replace))+".go")
		if err := os.WriteFile(to, []byte(text), 0o600); err != nil {
			return "", err
		}
		replace[path] = to
	}

	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o600)
}

// ModuleRoot returns the root of the module with the working directory.
func ModuleRoot(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return "", fmt.Errorf("where the module is: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// Parse parses a file with bugs.
func Parse(text string) (Group, error) {
	var g Group
	for i, line := range strings.Split(text, "\n") {
		if err := g.parseLine(line); err != nil {
			return g, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	return g, nil
}

// parseLine adds the content of a line.
func (g *Group) parseLine(line string) error {
	if line == "" {
		return nil
	}
	var b *Bug
	var e *Edit
	if n := len(g.Bugs); n > 0 {
		b = &g.Bugs[n-1]
		if n := len(b.Edits); n > 0 {
			e = &b.Edits[n-1]
		}
	}

	key, rest, _ := strings.Cut(line, " ")
	rest = strings.TrimSpace(rest)
	switch {
	case key == "part":
		g.Part = rest
	case key == "bug":
		g.Bugs = append(g.Bugs, Bug{Name: rest})
	case b == nil:
		return errors.New("no bug yet")
	case key == "rule":
		b.Rule = rest
	case key == "quick":
		b.Quick = true
	case key == "test":
		b.Script = rest
	case key == "fails":
		b.Fails = rest
	case key == "in":
		b.Edits = append(b.Edits, Edit{File: rest})
	case e == nil:
		return errors.New("in no file yet")
	case line[0] == '-':
		e.Old = append(e.Old, line[1:])
	case line[0] == '+':
		e.New = append(e.New, line[1:])
	default:
		return fmt.Errorf("what is %q?", key)
	}
	return nil
}
