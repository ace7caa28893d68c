package setup

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
)

// values are settings or variables, by their names.
type values map[string]string

// layout returns the line for a name with its value.
type layout func(name, value string) string

func asSetting(name, value string) string  { return name + " = " + value }
func asVariable(name, value string) string { return name + "=" + value }

func asSecret(name, value string) string {
	if !plainSecret.MatchString(value) {
		value = "'" + value + "'"
	}
	return asVariable(name, value)
}

// names returns the names that have a value, sorted.
func (v values) names() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v)), func(name string) bool { return v[name] == "" })
}

// format returns a line for each name that has a value.
func (v values) format(line layout) (lines []string) {
	for _, name := range v.names() {
		lines = append(lines, line(name, v[name]))
	}
	return lines
}

// take removes a name, and returns its value.
func (v values) take(name string) string {
	value := v[name]
	delete(v, name)
	return value
}

// isOn reports whether a boolean setting is true.
func (v values) isOn(name string) bool {
	on, _ := strconv.ParseBool(v[name]) // false if it is invalid
	return on
}

// openness returns what needs no secret, as the cluster file's line "open" states it: openAll without a
// read-write secret, openReads without a read-only secret, and otherwise "".
func (v values) openness() string {
	switch {
	case v[secretenv.RWVariable] == "":
		return openAll
	case v[secretenv.ROVariable] == "":
		return openReads
	}
	return ""
}

// backupFlags is the environment variable with additional flags for the backup service.
const backupFlags = "BACKUP_FLAGS"

// flagWord matches a word of a command line, and quotedText a part of it that is in quotes.
var (
	flagWord   = regexp.MustCompile(`("[^"]*"|'[^']*'|\S)+`)
	quotedText = regexp.MustCompile(`"([^"]*)"|'([^']*)'`)
)

// splitFlags returns the arguments in a variable. As in systemd, quotes protect blanks, and are removed.
func splitFlags(line string) []string {
	words := flagWord.FindAllString(line, -1)
	for i, word := range words {
		words[i] = quotedText.ReplaceAllString(word, "$1$2")
	}
	return words
}

// flagIn returns the last value of a flag in a command line, or "".
func flagIn(line, name string) (value string) {
	words := splitFlags(line)
	for i, word := range words {
		switch given, inline, hasValue := strings.Cut(word, "="); {
		case given != "-"+name && given != "--"+name:
		case hasValue:
			value = inline
		case i+1 < len(words):
			value = words[i+1]
		}
	}
	return value
}

// mainName resolves the alias of a setting to the setting's main name. Any other name is returned
// unchanged.
func mainName(name string) string { return cmp.Or(settings.NodeRow(name).Name, name) }

// valuesIn parses the text of a settings or environment file. Aliases are resolved to the main names.
func valuesIn(text string) values {
	found := values{}
	for _, line := range textfile.Lines(text) {
		f, _ := textfile.CutField(line)
		switch name := mainName(f.Name); {
		case f.Value == "":
		case found[name] != "" && settings.NodeRow(name).Has(settings.IsList):
			found[name] += ", " + f.Value
		default:
			found[name] = f.Value
		}
	}
	return found
}

// withValues returns text with the values in set. The value "" removes a name's line. Comments and other
// lines stay. New names are appended, after the lines of heading.
func withValues(text string, line layout, set values, heading ...string) string {
	var lines []string
	missing := maps.Clone(set)
	for _, old := range textfile.Lines(text) {
		f, _ := textfile.CutField(old)
		name := mainName(f.Name)
		value, isSet := set[name]
		switch {
		case !isSet, missing[name] != "" && value == f.Value:
			lines = append(lines, old)
		case missing[name] != "":
			lines = append(lines, line(name, value))
		}
		delete(missing, name)
	}
	if added := missing.format(line); len(added) > 0 {
		lines = slices.Concat(lines, heading, added)
	}
	return strings.TrimLeft(strings.Join(lines, "\n")+"\n", "\n")
}
