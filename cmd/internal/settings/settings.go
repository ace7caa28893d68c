// Package settings reads a program's flags from its environment and from a file, in addition to the
// command line. The command line takes precedence over the environment, and the environment over
// the file. The package works with all flags of a flag.FlagSet.
package settings

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/agnivade/levenshtein"

	"github.com/ha/doozer/internal/text/lazy"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/internal/text/variables"
)

// Setting is a value that was not given on the command line.
type Setting struct {
	Flag  string // the flag's main name, never an alias
	Value string
	From  string // where it was given: "DOOZERD_FILL", "doozerd.conf:3"
}

// Places says where to look for settings.
type Places struct {
	Prefix   string   // the variables' prefix: with "DOOZERD_", max-bytes is DOOZERD_MAX_BYTES
	Environ  []string // in the form of os.Environ; empty values count as not set
	FileFlag string   // the flag that names the file
}

// ErrEmpty is the error for a flag with an empty value.
var ErrEmpty = errors.New("the value is empty: is a variable not set? Leave the flag out if you do not need it")

// CheckValues returns an error if a flag was given with an empty value. except names the flags for which
// an empty value has a meaning.
func CheckValues(fs *flag.FlagSet, except ...string) (err error) {
	fs.Visit(func(f *flag.Flag) {
		isEmpty := f.Name == MainName(f) && strings.TrimSpace(f.Value.String()) == ""
		if err == nil && isEmpty && !slices.Contains(except, f.Name) {
			err = fmt.Errorf("-%s: %w", f.Name, ErrEmpty)
		}
	})
	return err
}

// Given returns the names of the flags that have been set.
func Given(fs *flag.FlagSet) map[string]bool {
	given := make(map[string]bool)
	fs.Visit(func(f *flag.Flag) { given[f.Name] = true })
	return given
}

// Read returns the settings that apply in addition to the command line, which fs has already parsed. The
// command line overrides the environment, which overrides the settings file, and overridden settings are
// left out. A name that is not a flag is an error, and so is a file that cannot be read.
func (p Places) Read(fs *flag.FlagSet) ([]Setting, error) {
	given := Given(fs)
	found, err := p.readEnviron(fs)
	if err != nil {
		return nil, err
	}

	found = dropGiven(given, found)
	path := fs.Lookup(p.FileFlag).Value.String()
	for _, s := range found {
		if s.Flag == p.FileFlag {
			path = s.Value
		}
		given[s.Flag] = true
	}

	if path == "" {
		return found, nil
	}
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("the settings file: %w", err)
	}
	inFile, err := p.ParseFile(fs, path, text)
	return append(found, dropGiven(given, inFile)...), err
}

// dropGiven removes the settings whose flag is in the given set.
func dropGiven(given map[string]bool, settings []Setting) []Setting {
	return slices.DeleteFunc(settings, func(s Setting) bool { return given[s.Flag] })
}

// readEnviron returns the settings in the variables, in their order.
func (p Places) readEnviron(fs *flag.FlagSet) (found []Setting, err error) {
	flags := map[string]string{} // maps a variable's name, without the prefix, to its flag
	fs.VisitAll(func(f *flag.Flag) { flags[variableName(f.Name)] = MainName(f) })
	for _, pair := range p.Environ {
		variable, text, _ := strings.Cut(pair, "=")
		value := textfile.Value(text)
		name, ours := strings.CutPrefix(variable, p.Prefix)
		switch {
		case !ours || value == "":
		case flags[name] != "":
			s := Setting{flags[name], value, variable}
			found, err = append(found, s), cmp.Or(err, checkComment(s, text))
		case variables.Environ(p.Environ).IsOfLink(variable): // a Service doozerd-cluster must not hide DOOZERD_CLUSTER_NAME
		case slices.Contains(variables.Settings(), "DOOZER_"+name):
			return nil, fmt.Errorf("%s: there is no such setting: is it DOOZER_%s?", variable, name)
		default:
			return nil, fmt.Errorf("%s: there is no such setting%s", variable, suggestName(p.Prefix, name, flags))
		}
	}
	return p.dropShadowed(found), err
}

// ReadSome reads another program's settings from the environment and from the file at path. It returns
// only the settings for which fs has a flag, and leaves the others for that program to check.
func (p Places) ReadSome(fs *flag.FlagSet, path string) (found []Setting, err error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("the settings file: %w", err)
	}

	for i, line := range textfile.Lines(text) {
		if f, ok := textfile.CutField(line); ok && fs.Lookup(f.Name) != nil {
			s := Setting{MainName(fs.Lookup(f.Name)), f.Value, fmt.Sprintf("%s:%d", path, i+1)}
			found, err = append(found, s), cmp.Or(err, checkComment(s, f.Literal))
		}
	}

	var inEnviron []Setting
	fs.VisitAll(func(f *flag.Flag) {
		variable := p.Prefix + variableName(f.Name)
		for _, pair := range p.Environ {
			text, ok := strings.CutPrefix(pair, variable+"=")
			if value := textfile.Value(text); ok && value != "" {
				s := Setting{MainName(f), value, variable}
				inEnviron, err = append(inEnviron, s), cmp.Or(err, checkComment(s, text))
			}
		}
	})
	return append(found, p.dropShadowed(inEnviron)...), err // the variables come last, so they override the file
}

// CheckEmptyVariables returns an error if the variable of a setting with the trait Protects or
// Required is empty, and nothing else gives that setting a value. given has the flags that were set.
func (p Places) CheckEmptyVariables(given map[string]bool) error {
	for _, pair := range p.Environ {
		variable, text, _ := strings.Cut(pair, "=")
		name, ours := strings.CutPrefix(variable, p.Prefix)
		row := NodeRow(strings.ToLower(strings.ReplaceAll(name, "_", "-")))
		if ours && row.Has(Protects|Required) && textfile.Value(text) == "" && !given[row.Name] {
			return fmt.Errorf("%s is empty: give it a value, or unset it", variable)
		}
	}
	return nil
}

// variableName returns a flag's environment variable without the prefix: MAX_BYTES for max-bytes.
func variableName(flag string) string { return strings.ToUpper(strings.ReplaceAll(flag, "-", "_")) }

// ParseFile returns the settings in the text of a file. Its lines are comments, or have the form
// "name = value", with the names of flags. After an error it returns the valid ones so far.
func (p Places) ParseFile(fs *flag.FlagSet, path, text string) (found []Setting, err error) {
	if err := textfile.CheckLineBreaks(path, text); err != nil {
		return nil, err
	}
	flags := map[string]string{}
	fs.VisitAll(func(f *flag.Flag) { flags[f.Name] = MainName(f) })
	delete(flags, p.FileFlag)

	var wrong []error
	for i, line := range textfile.Lines(text) {
		from := fmt.Sprintf("%s:%d", path, i+1)
		switch f, ok := textfile.CutField(line); {
		case textfile.IsComment(line), len(wrong) == MaxWrongLines:
		case !ok:
			wrong = append(wrong, fmt.Errorf("%s: %.100q does not have the form name = value",
				from, redact.Message(strings.TrimSpace(line))))
			// Stop here: this may not be a settings file, and further errors could print a private key.
			return found, errors.Join(wrong...)
		case flags[f.Name] == "":
			wrong = append(wrong,
				fmt.Errorf("%s: there is no setting %.100q%s", from, f.Name, suggestName("", f.Name, flags)))
		default:
			s := Setting{flags[f.Name], f.Value, from}
			if err := checkComment(s, f.Literal); err != nil {
				wrong = append(wrong, err)
			} else {
				found = append(found, s)
			}
		}
	}
	return found, errors.Join(wrong...)
}

// MaxWrongLines is how many lines of a file an error names. It leaves out the others.
const MaxWrongLines = 20

// Args returns settings in the form of a command line. They go before the program's own arguments.
func Args(settings []Setting) (args []string) {
	for _, s := range settings {
		args = append(args, "-"+s.Flag+"="+s.Value)
	}
	return args
}

// Blame prefixes err with the lines or variables that cause it. It finds them by leaving out one setting
// at a time. try returns the error that a list of settings causes.
func Blame(settings []Setting, err error, try func([]Setting) error) error {
	var from []string
	comment := ""
	for i, s := range settings {
		other := try(slices.Concat(settings[:i], settings[i+1:]))
		if other == nil || other.Error() != err.Error() {
			from = append(from, s.From)
			if strings.Contains(s.Value, " #") {
				comment = " (a comment needs a line of its own)"
			}
		}
	}

	if len(from) == 0 {
		return err
	}
	return fmt.Errorf("%s: %w%s", strings.Join(from, ", "), err, comment)
}

// suggestName returns a question with the name that is most similar to a wrong one, or "" if none
// is similar.
func suggestName(prefix, wrong string, names map[string]string) string {
	best, least := "", 3 // a suggestion must be fewer than 3 edits away
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if n := levenshtein.ComputeDistance(wrong, name); n < least && 2*n < len(name) {
			best, least = name, n
		}
	}
	if best == "" {
		return ""
	}
	return ": is it " + prefix + best + "?"
}

// wrongValue matches the error of package flag about a value.
var wrongValue = lazy.Regexp(`(?s)^invalid (boolean )?value (".*") for (?:flag )?-([^ ]+): (.*)$`)

// flagName matches anything that looks like the name of a flag, including combined short flags such as
// -rf.
var flagName = lazy.Regexp(`^([A-Za-z0-9]{1,3}|[a-z][a-z_.-]{0,39})$`)

// MayBeFlagName reports whether an error may quote an unknown flag. Anything else after a dash is
// probably a value, such as a key or a password.
func MayBeFlagName(name string) bool { return flagName().MatchString(name) }

// NoFlag is the error text for an argument that begins with a dash, but fails MayBeFlagName.
const NoFlag = "an argument begins with a dash, but is not a flag: write -- before such a value"

// ExplainFlag shortens an error of package flag. It leaves out the value, which may contain a secret,
// except that it shows the redacted value of a boolean flag. The error of a flag's Set shows the right
// form.
func ExplainFlag(err error) error {
	text := err.Error()
	if parts := wrongValue().FindStringSubmatch(text); parts != nil {
		text = "-" + parts[3] + ": " + parts[4]
		if value, err := strconv.Unquote(parts[2]); err == nil && parts[1] != "" {
			text = "-" + parts[3] + ": " + strconv.Quote(redact.Address(value)) + " is neither true nor false"
		}
	} else if strings.HasPrefix(text, "bad flag syntax") {
		text = "a flag is written as -name or -name=value"
	} else if name, ok := strings.CutPrefix(text, "flag provided but not defined: -"); ok && !MayBeFlagName(name) {
		text = NoFlag
	}
	return errors.New(redact.Message(text))
}
