// Package cli is the command line of Doozer's programs: verbs, flags, help, manual pages and exit
// statuses. A program describes itself once, as a Program. Its help and its manual page are made
// from that.
package cli

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/ha/doozer/cmd/internal/version"
	"github.com/ha/doozer/proto"
)

// Program describes a program.
type Program struct {
	Name   string
	Brief  string        // the purpose: "run a node of a Doozer cluster"
	Usage  string        // the form of its command line, without its name
	About  string        // an introduction
	Next   string        // advice on what to read next, which ends the short overview; see overviewText
	Groups []Group       // the verbs, grouped in the order of the help
	Flags  *flag.FlagSet // the flags that all verbs have, from NewFlags; nil without verbs
	Hint   string        // a note that the help prints after the list of flags
	Topics []Topic       // more parts of the help and the manual page
	Out    io.Writer
	Errs   io.Writer
	Width  int // the terminal's width in columns, or 0 if Out is not a terminal

	Manual  fs.FS             // the pages in doc/, which the help prints and searches; may be nil
	Outside map[string]string // the texts of further pages, by their paths in the repository
	Moved   map[string]string // the present place of each former "page.md" or "page.md#anchor"

	// Synonyms maps a word that people search for to the manual's words for it, with spaces between them.
	Synonyms map[string]string

	// Others, if not nil, maps other tools' names for verbs to this program's names. It is a function
	// because only a wrong guess needs the map.
	Others func() map[string]string

	SwitchValues bool // the verbs' boolean flags accept a value, as in -force=false
}

// Group is a list of verbs with a title.
type Group struct {
	Title string
	Verbs []*Verb
}

// Verb is a subcommand of a program.
type Verb struct {
	Name      string
	Args      string // the form of its arguments
	Brief     string // a summary in one line
	Help      string // the full help: the verb's output, an example, and special cases
	UsageHint string // follows the usage line after a wrong number of arguments
	Min, Max  int    // the number of arguments; Max < 0: any number
	Runs      bool   // the arguments are followed by a command to run
	RunsAfter string // the name of a flag after which the remaining arguments are a command to run
	Flags     *flag.FlagSet
	Run       func(args, command []string) error
	Complete  Completer // completes the arguments; if nil, the shell offers local files

	// Overridable names a flag whose last value counts, because a packaged unit gives it a default.
	Overridable string
}

func (v *Verb) usage() string {
	if v.Args == "" {
		return v.Name
	}
	return v.Name + " " + v.Args
}

// NewFlags returns a flag set with the flags that every program with verbs has.
func NewFlags() *flag.FlagSet {
	fs := new(flag.FlagSet)
	fs.Bool("h", false, "print the help of the program or a subcommand")
	fs.Bool("v", false, "print the version")
	return fs
}

// Run executes a command line. Without a verb it prints the list of verbs to p.Errs.
func (p *Program) Run(args []string) error {
	l := &line{p: p}
	err := l.takeArgs(args)
	switch {
	case err != nil:
		return err
	case l.pending != "":
		return UsageError("-" + l.pending + " needs a value")
	case l.lacksValue():
		return Usagef("usage: %s %s (-h and -v are flags: write -- before a value that begins with a dash)",
			p.Name, l.verbUsage())
	case l.hasSwitch("v"):
		_, err := fmt.Fprintln(p.Out, p.Name, version.Long())
		return err
	case l.hasSwitch("h"):
		return p.Help(p.Out, l.words)
	case len(l.words) == 0:
		p.Help(p.Errs, nil)
		return UsageError("")
	}

	v := p.LookupVerb(l.words[0])
	if v == nil {
		return p.suggestSearch(l.words[0])
	}
	if err := cmp.Or(l.setFlags(v), l.checkRepeats(v)); err != nil {
		return err
	}

	args = l.words[1:]
	if len(args) < v.Min || v.Max >= 0 && len(args) > v.Max || v.Runs && len(l.command) == 0 {
		if v.UsageHint != "" {
			return HintedError{Usagef("usage: %s %s", p.Name, v.usage()), v.UsageHint}
		}
		return UsageError("usage: " + p.Name + " " + v.usage())
	}
	return v.Run(args, l.command)
}

// VerbOf returns the name of the verb in a command line, or "" if there is none. It runs nothing.
func (p *Program) VerbOf(args []string) string {
	l := &line{p: p}
	if l.takeArgs(args) != nil || len(l.words) == 0 {
		return ""
	}
	return l.words[0]
}

// allVerbs returns the program's verbs, plus the built-in verbs help and man.
func (p *Program) allVerbs() (all []*Verb) {
	for _, g := range p.Groups {
		all = append(all, g.Verbs...)
	}
	return append(all, p.helpVerb(), p.manVerb())
}

// commonFlags returns the flags that three verbs or more have with the same meaning. They are
// explained once.
func (p *Program) commonFlags() (common []*flag.Flag) {
	count := map[string]int{}
	for _, v := range p.allVerbs() {
		visitListed(v.Flags, func(f *flag.Flag) {
			if count[f.Name+f.Usage]++; count[f.Name+f.Usage] == 3 {
				common = append(common, f)
			}
		})
	}
	return common
}

// DefaultAddr is the node address that a program uses without -a, DOOZER_URI and a client file.
const DefaultAddr = "127.0.0.1:" + proto.DefaultPort

// GiveUp is how long a program that does not wait for its cluster tries to reach a node.
const GiveUp = 5 * time.Second
