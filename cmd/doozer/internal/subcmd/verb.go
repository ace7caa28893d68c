package subcmd

import (
	"context"
	"flag"

	"github.com/ha/doozer/cmd/internal/cli"
)

// Verb describes a subcommand. The steps for a new one are in cmd/doozer/verbs.go.
type Verb struct {
	Name     string
	Args     string // the synopsis of the arguments, such as "<path> <rev>"
	Min, Max int    // number of arguments; Max below 0: any
	Brief    string // a one-line summary for the help
	Help     string // the help text: what the verb prints, an example, and a list of special cases
	Hint     string // follows the usage line after a wrong number of arguments

	// These fields enable flags that several verbs share: see addFlags.
	AtRev       bool   // the verb takes -r and, unless Waits is set, -at
	Rev         string // replaces the usual help text of -r
	AtNode      bool   // the verb takes -local
	Durable     bool   // the verb writes, and takes -durable and -m
	Trial       bool   // with Durable: the verb makes only test writes, and takes no -m
	TakesLocks  bool   // the verb can delete or replace the file of a lock or a session, and takes -now
	AwaitsFleet bool   // the verb takes -wait, and describes its writes in Invocation.Change
	Force       string // the help text of -f; empty if the verb has no -f
	Formats     string // the formats of -o besides text, as in "json, raw"

	// GroupFlags, if not nil, adds shared flags that the fields above do not enable, such as -grace.
	GroupFlags func(fs *flag.FlagSet, inv *Invocation)

	// These fields control how runVerb runs the verb.
	TakesDir       bool // the first argument can be a directory, and loses its final slash
	Compares       bool // the second argument is the revision for a compare-and-swap, stored in Invocation.Rev
	Connects       bool // runVerb does not connect: the verb does that, or needs no node
	ChoosesCluster bool // the verb reads the client file itself, or needs none
	// SavesTree marks a verb that exports files. Such a verb may ignore a default client file, if a
	// client without a secret can read more files: see secrets.ClientFile.PreferOpenReads.
	SavesTree    bool
	AsksAllNodes bool // the verb uses OpenHistory, so -at may be in any node's history
	// Waits makes the verb wait, instead of failing, while no node is reachable. A verb that connects by
	// itself makes that choice in its call of Connect.
	Waits            bool
	SurvivesOutage   bool   // the verb's command or template keeps running while no node is reachable
	CleansUpOnSignal bool   // a signal cancels the verb's context instead of killing doozer
	Runs             bool   // a command follows the arguments. Implies Connects and CleansUpOnSignal
	After            string // the name of a flag after which the remaining arguments are a command to run

	Run      Action
	Setup    func(fs *flag.FlagSet) Action // in place of Run, for a verb with flags of its own
	Complete Completer                     // completes arguments; nil completes the first one as a path
}

// Action executes a verb.
type Action func(ctx context.Context, inv *Invocation, args []string) error

// BindVerbs returns a group of verbs for package cli.
func (inv *Invocation) BindVerbs(title string, verbs ...Verb) cli.Group {
	group := cli.Group{Title: title}
	for _, v := range verbs {
		fs := new(flag.FlagSet)
		if v.Setup != nil {
			v.Run = v.Setup(fs)
		}
		v.addFlags(fs, inv)
		group.Verbs = append(group.Verbs, &cli.Verb{
			Name: v.Name, Args: v.Args, Brief: v.Brief, Help: v.Help, UsageHint: v.Hint,
			Min: v.Min, Max: v.Max, Runs: v.Runs, RunsAfter: v.After, Flags: fs,
			Run: func(args, command []string) error {
				inv.Verb, inv.Command = v, command
				return inv.runVerb(args)
			},
			Complete: v.cliCompleter(inv),
		})
	}
	return group
}
