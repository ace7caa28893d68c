package main

import (
	"cmp"
	"errors"
	"flag"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/text/redact"
)

// This file recognizes a failed command line as a habit from another tool, and suggests the equivalent
// doozer command. People paste that suggestion, and logs keep it. So the suggestion:
//
//   - keeps the flags that choose the cluster, and drops -f;
//   - repeats no value, no secret, and no word that a shell could interpret;
//   - has only placeholders if the line has a flag that it cannot carry over.

// advisedError is an error that ends with a command to try.
type advisedError struct {
	error
	note, command string
}

func (e advisedError) Error() string {
	text := e.error.Error()
	if hinted, ok := e.error.(cli.HintedError); ok { // the suggested command replaces the general hint
		text = hinted.Fault.Error()
	}
	if e.note != "" {
		text += " (" + e.note + ")"
	}
	return text + "; try: " + e.command
}

// Advice returns the command to try.
func (e advisedError) Advice() string { return e.command }

func (e advisedError) Unwrap() error { return e.error }

// addAdvice returns err, the error of the command line args. If the line is a known mistake, such as
// another tool's command, it adds the doozer command to try.
func addAdvice(p *cli.Program, args []string, err error) error {
	var vague error
	for _, t := range habitTable() {
		for _, h := range t.habits {
			if !h.explains(err) {
				continue
			}
			for _, pattern := range patternsOf(h.typed) {
				switch g, ok := matchPattern(p, pattern, h.advice, args); {
				case ok && !g.isVague:
					return advisedError{err, h.note, g.command()}
				case ok && vague == nil:
					vague = advisedError{err, h.note, g.command()}
				}
			}
		}
	}

	if errors.Is(err, client.ErrBadPath) {
		for _, pattern := range patternsOf(pathPatterns) {
			if g, ok := matchPattern(p, pattern, "doozer "+pattern, args); ok && g.fixesPath {
				return advisedError{err, `a path begins with "/", and ends with a name`, g.command()}
			}
		}
	}
	return cmp.Or(vague, err)
}

// explains reports whether err is the kind of error that the habit causes.
func (h habit) explains(err error) bool {
	if h.after == nil {
		return errors.As(err, new(subcmd.UsageError))
	}
	return errors.Is(err, h.after)
}

// guess is the result of matching the user's command line against the pattern of a known mistake, such
// as another tool's command. It holds the parts of the doozer command to suggest.
type guess struct {
	program *cli.Program
	advice  string

	own       map[string]string // the user's arguments that are safe to repeat, by placeholder
	flags     []string          // the user's flags and their values that the advice keeps
	isVague   bool              // the line has a flag that the advice cannot keep, so the advice shows only placeholders
	fixesPath bool              // a path that the user typed has a missing or extra slash
}

const (
	anyWords   = "..."          // matches all further words
	anyCommand = "<command...>" // matches all further words and flags
)

// matchPattern reads a command line by a pattern, and reports whether it fits.
func matchPattern(p *cli.Program, pattern, advice string, args []string) (g *guess, ok bool) {
	g = &guess{program: p, advice: advice, own: make(map[string]string)}
	words, flags := splitPattern(pattern)
	isForeign := len(flags) > 0 || p.LookupVerb(words[0]) == nil

	for onlyWords := false; len(args) > 0; {
		arg, want := args[0], subcmd.ArgOr(words, 0, "")
		args, ok = args[1:], true
		switch {
		case arg == "--" && !onlyWords:
			onlyWords = true
		case cli.IsFlag(arg) && !onlyWords:
			args, ok = g.takeFlag(arg, args, flags)
		case want == anyCommand:
			words, args = nil, nil
		case want == anyWords:
			v := p.LookupVerb(arg)
			onlyWords = onlyWords || (v != nil && v.Runs) // later flags may belong to the command that v runs
		case want != "" && g.takeWord(want, arg):
			words = words[1:]
		default:
			ok = g.isVague && want == "" // an extra word may be the value of an unknown flag
		}
		if !ok {
			return nil, false
		}
	}

	if !isForeign { // The pattern is one of doozer's own verbs without flags, so the command line has to match it exactly.
		return g, len(words) == 0 && !g.isVague
	}
	return g, len(flags) == 0 && !slices.ContainsFunc(words, isLiteral)
}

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

// takeFlag consumes the flag arg, and its value from rest if necessary, and returns the remaining
// arguments. The map wanted holds the pattern's flags that have not been seen yet, so the flag is
// deleted from it.
func (g *guess) takeFlag(arg string, rest []string, wanted map[string]string) (_ []string, ok bool) {
	name, value, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
	want, isWanted := wanted[name]
	kept := g.flagOfAdvice(name)
	needsValue := want != "" || (!isWanted && kept != nil && !cli.IsSwitch(kept))
	if needsValue && !hasValue && len(rest) > 0 {
		value, rest = rest[0], rest[1:]
	}

	switch {
	case isWanted:
		delete(wanted, name)
		return rest, (want == "" && cmp.Or(value, "true") == "true") || g.takeWord(want, value)
	case name == "h", name == "v":
		return rest, false
	case name == "f", name == "t", name == "color":
	case kept == nil, slices.Contains(strings.Fields(g.advice), "-"+name), hasValue && !needsValue:
		g.isVague = true
	case !needsValue:
		g.flags = append(g.flags, "-"+name)
	default:
		if mayBeSecret := name == "a" && redact.Address(value) != value; mayBeSecret || !plainWord.MatchString(value) {
			kind, _ := flag.UnquoteUsage(kept)
			value = "<" + kind + ">"
		}
		g.flags = append(g.flags, "-"+name, value)
	}
	return rest, true
}

// flagOfAdvice returns the flag with a name that the advised command takes, or nil.
func (g *guess) flagOfAdvice(name string) *flag.Flag {
	f := g.program.Flags.Lookup(name)
	if v := g.program.LookupVerb(advisedVerb(g.advice)); f == nil && v != nil {
		return v.Flags.Lookup(name)
	}
	return f
}

var (
	// plainWord matches a word that is no flag, and in which a shell interprets only wildcards.
	plainWord   = regexp.MustCompile(`^([\w./:@%+,*?][\w./:@%+,*?-]*|-1?)$`)
	placeholder = regexp.MustCompile(`<[a-z.-]+>`)
)

// takeWord reports whether the user's argument fits want, a literal word or a placeholder of a pattern.
// It may record the argument for the suggested command.
func (g *guess) takeWord(want, arg string) bool {
	_, err := strconv.ParseInt(arg, 10, 64)
	isNumber := err == nil // a number is probably a revision
	switch want {
	case "<value>":
		return true
	case "<text>":
		// An empty argument may be an unset shell variable that was meant to hold a revision.
		return !isNumber && arg != ""
	case "<count>":
		if !isNumber {
			return false
		}
	case "<login>":
		return strings.Contains(arg, ":")
	case "<glob>":
		g.notePath(want, arg)
		return strings.ContainsAny(arg, "*?") && g.own[want] != ""
	case "<path>", "<to>", "<prefix>", "<files>":
		g.notePath(want, arg)
		return !isNumber
	}

	if isLiteral(want) {
		return arg == want || strings.ToLower(arg) == want
	}
	if plainWord.MatchString(arg) {
		g.own[want] = arg
	}
	return true
}

// notePath corrects the slashes of a path argument and, if it is then valid, records it for the
// placeholder want. <files> is a path or a glob. Only a <prefix> may be empty: any other empty argument
// probably comes from an unset shell variable.
func (g *guess) notePath(want, arg string) {
	path := "/" + strings.Trim(arg, "/")
	err := validate.Path(path, true)
	if want == "<glob>" || want == "<files>" {
		_, err = validate.Glob(path)
	}
	switch {
	case err != nil:
	case want == "<prefix>":
		g.own[want] = "/" + strings.TrimLeft(arg, "/")
	case strings.HasSuffix(arg, "/") && slices.Contains([]string{"deldir", "undo", "import"}, advisedVerb(g.advice)):
		// Leave the placeholder in the advice. If the user typed /app/$UNSET, the corrected command would
		// change all of /app.
		g.fixesPath = true
	case arg != "":
		// Keep the trailing slash, which means "into" for a target and "all files below" for a glob.
		if strings.HasSuffix(arg, "/") && (want == "<to>" || want == "<files>") {
			path = subcmd.DirPrefix(path)
		}
		g.own[want], g.fixesPath = path, g.fixesPath || path != arg
	}
}

// command returns the suggested doozer command as a line for a shell.
func (g *guess) command() string {
	words := strings.Fields(g.advice)
	for i, word := range words {
		word = placeholder.ReplaceAllStringFunc(word, func(name string) string {
			if g.isVague {
				return name
			}
			return cmp.Or(g.own[name], name)
		})
		// Remove a slash or star that is doubled where an argument joins the text of the advice.
		words[i] = strings.NewReplacer("//", "/", "***", "**").Replace(word)
	}

	words = slices.Insert(words, 1, g.flags...)
	for i, word := range words {
		if strings.ContainsAny(word, "*?") {
			words[i] = "'" + word + "'"
		}
	}
	return strings.Join(words, " ")
}
