package setup

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/text/textfile"
)

// values are settings or variables, by their names.
type values map[string]string

// format returns each name with its value, in the order of the names.
func (v values) format(layout string) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(v)) {
		if v[name] != "" {
			lines = append(lines, fmt.Sprintf(layout, name, v[name]))
		}
	}
	return lines
}

// cutLine returns the main name and the value in a line. Both are "" for a comment.
func (m *Machine) cutLine(line string) (name, value string) {
	name, value, _ = strings.Cut(line, "=")
	name = strings.TrimSpace(name)
	if name == "" || name[0] == '#' || name[0] == ';' {
		return "", ""
	}
	f := m.Flags.Lookup(name)
	if f != nil {
		name = settings.MainName(f)
	}
	return name, textfile.Value(value)
}

// valuesIn returns the values in a text.
func (m *Machine) valuesIn(text string) values {
	found := values{}
	for _, line := range textfile.Lines(text) {
		name, value := m.cutLine(line)
		if name != "" && value != "" {
			found[name] = value
		}
	}
	return found
}

// withValues returns a text in which some names have new values, and those with the value "" are
// removed. Comments and other lines stay, so a second join keeps the changes of an operator.
func (m *Machine) withValues(text, layout string, set values) string {
	var lines []string
	missing := maps.Clone(set)
	for _, line := range textfile.Lines(text) {
		name, old := m.cutLine(line)
		value, isSet := set[name]
		switch {
		case !isSet, missing[name] != "" && value == old:
			lines = append(lines, line)
		case missing[name] != "":
			lines = append(lines, fmt.Sprintf(layout, name, value))
		}
		delete(missing, name)
	}
	added := missing.format(layout)
	if len(added) > 0 {
		lines = slices.Concat(lines, []string{"", `# From "doozerd join".`}, added)
	}
	return strings.TrimLeft(strings.Join(lines, "\n"), "\n") + "\n"
}
