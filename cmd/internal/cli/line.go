package cli

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/agnivade/levenshtein"

	"github.com/ha/doozer/cmd/internal/settings"
)

// line is a command line, split into its parts. Flags can stand before the verb and after it, and
// begin with one dash or two. A negative number is an argument (doozer set /a -1), and so is
// everything after "--".
type line struct {
	p       *Program
	words   []string // the verb and its arguments
	flags   []setting
	command []string // the external command that the verb is to run
	pending string   // the flag whose value comes next
}

// setting is a flag with its value.
type setting struct{ name, value string }

func (l *line) takeArgs(args []string) error {
	onlyWords := false // set once "--" has been seen
	for i, arg := range args {
		switch isWord := onlyWords || !IsFlag(arg); {
		case isWord && l.commandIsNext():
			l.command = args[i:]
			return nil
		case l.pending != "":
			l.flags = append(l.flags, setting{l.pending, arg})
			l.pending = ""
		case isWord:
			l.words = append(l.words, arg)
		case arg == "--":
			onlyWords = true
		default:
			runs, err := l.takeFlag(arg)
			if err != nil {
				return err
			}
			if runs {
				l.command = args[i+1:]
				return nil
			}
		}
	}
	return nil
}

// commandIsNext reports whether the next argument begins a command to run.
func (l *line) commandIsNext() bool {
	if l.pending != "" || len(l.words) == 0 {
		return false
	}
	v := l.p.LookupVerb(l.words[0])
	return v != nil && v.Runs && len(l.words) > v.Min
}

// valueIsNext reports whether the next argument is the value of a file. Errors must not quote such a
// value, because it may be secret.
func (l *line) valueIsNext() bool {
	if len(l.words) == 0 {
		return false
	}
	v := l.p.LookupVerb(l.words[0])
	return v != nil && slices.Index(strings.Fields(v.usage()), "<value>") == len(l.words)
}

// takeFlag parses -name or -name=value. It reports whether the remaining arguments are an external
// command.
func (l *line) takeFlag(arg string) (runs bool, err error) {
	name, value, given := strings.Cut(strings.TrimLeft(arg, "-"), "=")
	switch name {
	case "help", "version":
		name = name[:1]
	}

	f, runs := l.p.lookupFlag(name)
	switch {
	case f == nil && (l.valueIsNext() || !settings.MayBeFlagName(name)):
		return false, Usagef("%s (%s)", settings.NoFlag, l.helpCommand())
	case f == nil:
		return false, HintedError{Usagef("there is no flag -%s", name), l.helpCommand()}
	case !IsSwitch(f) && !given:
		l.pending = name
		return false, nil
	case !IsSwitch(f):
	case !given:
		value = "true"
	case !l.p.SwitchValues || runs || l.p.Flags.Lookup(name) != nil:
		return false, UsageError("-" + name + " takes no value")
	}
	l.flags = append(l.flags, setting{name, value})
	return runs, nil
}

// helpCommand returns the command that explains the line's verb, or else the program.
func (l *line) helpCommand() string {
	if len(l.words) > 0 && slices.Contains(l.p.verbNames(), l.words[0]) {
		return l.p.Name + " help " + l.words[0]
	}
	return l.p.Name + " help"
}

// lookupFlag finds a flag before the verb is known: verbs that share a flag's name agree on whether
// it has a value. It reports whether a command to run follows the flag.
func (p *Program) lookupFlag(name string) (f *flag.Flag, runs bool) {
	f = p.Flags.Lookup(name)
	for _, v := range p.allVerbs() {
		if f == nil {
			f = v.Flags.Lookup(name)
		}
		runs = runs || v.RunsAfter == name && name != ""
	}
	return f, runs
}

// hasSwitch reports whether a boolean flag was given.
func (l *line) hasSwitch(name string) bool { return slices.Contains(l.flags, setting{name, "true"}) }

// lacksValue reports whether -h or -v stands in the place of an argument after a path, as in
// "put /a -v". A script may mean it as the value, so printing the help or version and succeeding would
// hide that nothing was written.
func (l *line) lacksValue() bool {
	if !l.hasSwitch("h") && !l.hasSwitch("v") || len(l.words) < 2 || !strings.HasPrefix(l.words[1], "/") {
		return false
	}
	v := l.p.LookupVerb(l.words[0])
	return v != nil && len(l.words)-1 < v.Min
}

// verbUsage returns the usage line of the verb in l. That verb must exist.
func (l *line) verbUsage() string {
	return l.p.LookupVerb(l.words[0]).usage()
}

// setFlags gives the flags their values. A flag that the verb does not have is an error. So is an
// empty value: it comes from a variable that is not set, and would turn off what the flag is for.
func (l *line) setFlags(v *Verb) error {
	for _, s := range l.flags {
		fs := v.Flags
		if fs.Lookup(s.name) == nil {
			fs = l.p.Flags
		}

		f := fs.Lookup(s.name)
		if f == nil {
			return HintedError{Usagef("%s takes no -%s", v.Name, s.name), l.p.Name + " help " + v.Name}
		}

		err := fs.Set(s.name, s.value)
		if err != nil && IsSwitch(f) {
			err = fmt.Errorf("%.40q is neither true nor false", s.value)
		}
		if err == nil && strings.TrimSpace(s.value) == "" {
			err = settings.ErrEmpty
		}
		if err != nil {
			return Usagef("-%s: %v", s.name, err)
		}
	}
	return nil
}

// checkRepeats refuses a repeated flag whose earlier value would be lost: see settings.CheckRepeats.
func (l *line) checkRepeats(v *Verb) error {
	var given []settings.Setting
	for _, s := range l.flags {
		if s.name != v.Overridable {
			given = append(given, settings.Setting{Flag: s.name, Value: s.value})
		}
	}
	if err := settings.CheckRepeats(given); err != nil {
		return UsageError(err.Error())
	}
	return nil
}

// LookupVerb returns the verb with a name, or nil.
func (p *Program) LookupVerb(name string) *Verb {
	for _, v := range p.allVerbs() {
		if v.Name == name {
			return v
		}
	}
	return nil
}

// unknownVerb returns the error for a name that no verb has.
func (p *Program) unknownVerb(name string) HintedError {
	hint := p.Name + " help lists them"
	if question := p.guessVerbs(name); question != "" {
		hint = question + "See " + p.Name + " help"
	}
	return HintedError{Usagef("there is no subcommand %s", name), hint}
}

// ownVerb returns this program's verb for a verb of another tool, or "".
func (p *Program) ownVerb(other string) string {
	if p.Others == nil {
		return ""
	}
	return p.Others()[other]
}

// guessVerbs returns a question with the verbs that a name may have meant, or "".
func (p *Program) guessVerbs(name string) string {
	near := slices.DeleteFunc(p.verbNames(), func(verb string) bool {
		return len(name) <= 2 || (!strings.HasPrefix(verb, name) && levenshtein.ComputeDistance(name, verb) > 2)
	})
	if here := p.ownVerb(name); here != "" {
		near = []string{here}
	}
	if len(near) == 0 {
		return ""
	}
	return "is it " + strings.Join(near, ", or ") + "? "
}

// IsFlag reports whether an argument has the form of a flag.
func IsFlag(arg string) bool {
	if len(arg) < 2 || arg[0] != '-' {
		return false
	}
	_, err := strconv.ParseInt(arg, 10, 64)
	return err != nil
}

// IsSwitch reports whether a flag needs no value.
func IsSwitch(f *flag.Flag) bool { return settings.IsSwitch(f) }
