package main

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
)

// This file finds the row of habitTable for a failed command line. The error quotes that row as it
// stands, so it repeats no argument, which could be a secret.

// advisedError is an error that ends with a row of habitTable.
type advisedError struct {
	error
	pattern string // the row's pattern that fits the command line
	row     habit
}

func (e advisedError) Error() string {
	text := e.error.Error()
	if hinted, ok := e.error.(cli.HintedError); ok { // the row replaces the general hint
		text = hinted.Fault.Error()
	}
	if e.row.note != "" {
		text += " (" + e.row.note + ")"
	}
	return fmt.Sprintf(`%s; for "%s", try: %s`, text, shownPattern(e.pattern), e.Advice())
}

// Advice returns the command to try.
func (e advisedError) Advice() string { return e.row.advice }

func (e advisedError) Unwrap() error { return e.error }

// addAdvice returns err, the error of the command line args. If the line is another tool's command, it
// adds the row for that command. Among several rows, the one that covers most of the line wins.
func addAdvice(p *cli.Program, args []string, err error) error {
	typed := splitTyped(p, args)
	advised, most := err, -1
	for _, t := range habitTable() {
		for _, h := range t.habits {
			for _, pattern := range patternsOf(h.typed) {
				words, flags := splitPattern(pattern)
				covered := len(flags) + min(len(words), len(typed.words))
				if covered > most && h.explains(err) && typed.fits(p, words, flags) {
					advised, most = advisedError{err, pattern, h}, covered
				}
			}
		}
	}
	return advised
}

// explains reports whether err is the kind of error that the habit causes.
func (h habit) explains(err error) bool {
	if h.after == nil {
		return errors.As(err, new(subcmd.UsageError))
	}
	return errors.Is(err, h.after)
}

// typedLine is a command line that doozer has refused.
type typedLine struct {
	words []string          // the verb and its arguments
	flags map[string]string // the flags, each with its value or else the next argument

	// hasOddFlag is true if neither doozer nor the verb has one of the flags, or if it is -h or -v. Such a
	// flag may be meant as a value.
	hasOddFlag bool
}

// splitTyped splits a command line up to the command that its verb runs. Only a flag that doozer knows
// takes the next word as its value.
func splitTyped(p *cli.Program, args []string) (l typedLine) {
	var verb *cli.Verb
	l.flags = make(map[string]string)
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		if !cli.IsFlag(args[i]) {
			if verb != nil && verb.Runs && len(l.words) > verb.Min {
				break
			}
			l.words = append(l.words, args[i])
			verb = p.LookupVerb(l.words[0])
			continue
		}
		name, value, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		l.flags[name] = cmp.Or(value, subcmd.ArgOr(args, i+1, ""))
		f := p.Flags.Lookup(name)
		if f == nil && verb != nil {
			f = verb.Flags.Lookup(name)
		}
		l.hasOddFlag = l.hasOddFlag || f == nil || name == "h" || name == "v"
		if f != nil && !cli.IsSwitch(f) && !hasValue {
			i++
		}
	}
	return l
}

// fits reports whether the line has the literal words and the flags of a pattern. A pattern without flags
// for one of doozer's own verbs has to fit the whole line, since that verb fails for many reasons.
func (l typedLine) fits(p *cli.Program, words []string, flags map[string]string) bool {
	isOwn := len(l.words) > 0 && p.LookupVerb(l.words[0]) != nil
	if isOwn && len(flags) == 0 && (len(words) != len(l.words) || l.hasOddFlag) {
		return false
	}
	for i, want := range words {
		if !fitsWord(subcmd.ArgOr(l.words, i, ""), want) {
			return false
		}
	}
	for name, want := range flags {
		if value, isTyped := l.flags[name]; !isTyped || want != "" && !fitsWord(value, want) {
			return false
		}
	}
	return true
}

// fitsWord reports whether an argument fits want, a literal word or a placeholder of a pattern.
func fitsWord(arg, want string) bool {
	_, err := strconv.ParseInt(arg, 10, 64)
	switch isNumber := err == nil; want {
	case "<path>", "<text>":
		return !isNumber // doozer's own verbs take a revision there
	case "<count>":
		return isNumber
	case "<glob>":
		return strings.ContainsAny(arg, "*?")
	case "<login>":
		return strings.Contains(arg, ":")
	}
	return !isLiteral(want) || arg == want || strings.ToLower(arg) == want
}

// anyWords stands for the rest of a command line in a pattern.
const anyWords = "..."

// splitPattern returns the words of a pattern, and its flags with their values, or "".
func splitPattern(pattern string) (words []string, flags map[string]string) {
	flags = make(map[string]string)
	for word := range strings.FieldsSeq(pattern) {
		if name, value, _ := strings.Cut(strings.TrimLeft(word, "-"), "="); cli.IsFlag(word) {
			flags[name] = value
		} else {
			words = append(words, word)
		}
	}
	return words, flags
}

func isLiteral(word string) bool { return word != anyWords && !strings.HasPrefix(word, "<") }

// shownPattern returns a pattern as errors and the manual show it.
func shownPattern(pattern string) string { return strings.TrimSuffix(pattern, " "+anyWords) }
