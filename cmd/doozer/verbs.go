// To add a verb to the command line:
//
//  1. Declare a variable of type verb in the file of its subject, or in a new file. Give it name,
//     args, min, max, brief, help and run. Its help needs an example: an indented line that begins
//     with "$ doozer <name>". revVerb in status.go is a short model. cpVerb in cp.go has a flag of
//     its own, which must take a value if a flag of that name does in another verb.
//     walkVerb in read.go reads a glob. -r and -local work only if reads get inv.readOptions().
//  2. In run, use inv.client, which is connected, and print with inv.printLine or another function
//     of output.go. A verb that writes sets durable, and uses inv.writer(). If one write does not
//     cover its result, it needs a diskWait. Return errors: exit.go prints them, and chooses the
//     exit status.
//  3. List the variable in a group in program, below. The help and the completion follow from that.
//     help.go names the verbs that wait for a lost cluster, and those that run a command.
//  4. Run "make man", which writes internal/release/man/doozer.1 and doc/commands/doozer.md.
//  5. Test it with a script in testdata: go test ./cmd/doozer -run TestScripts/<script>. A script
//     that needs real nodes goes into testdata/cluster, and runs as TestCluster/<script>.
//
// A new verb of the protocol is another matter: see internal/api/verbs.

package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/doc"
	"github.com/ha/doozer/internal/text/quantity"
	"github.com/ha/doozer/proto"
)

// program returns the verbs, flags and texts of doozer.
func (inv *invocation) program() *cli.Program {
	p := &cli.Program{
		Name:  "doozer",
		Brief: "read, write and watch the files of a Doozer cluster",
		Usage: "[-a <address>] [flags] <subcommand> [arguments]",
		About: about,
		Groups: []cli.Group{
			inv.bindVerbs("Everyday", getVerb, putVerb, lsVerb, editVerb, rmVerb, watchVerb, logVerb, undoVerb, statusVerb),
			inv.bindVerbs("Files", setVerb, addVerb, delVerb, deldirVerb, statVerb, findVerb, treeVerb, cpVerb, txnVerb),
			inv.bindVerbs("Configuration", importVerb, exportVerb, templateVerb, execVerb),
			inv.bindVerbs("Coordination", lockVerb, electVerb, leaderVerb, locksVerb, registerVerb, sessionVerb,
				sessionsVerb),
			inv.bindVerbs("Administration", clientsVerb, membersVerb, userVerb, canVerb, clientFileVerb, benchVerb,
				completionVerb, versionVerb),
			inv.bindVerbs("Low-level", walkVerb, getdirVerb, touchVerb, waitVerb, waitDurableVerb, revVerb, selfVerb,
				nopVerb, esetVerb, checkinVerb),
		},
		Flags:  cli.NewFlags(),
		Hint:   aboutFlags,
		Topics: helpTopics(),
		Others: otherVerbs(),
		Out:    inv.out,
		Errs:   inv.errs,

		Manual:  doc.Pages,
		Outside: doc.Outside(),
		Moved:   doc.Moved(),
	}
	inv.globalFlags(p.Flags)
	return p
}

// verb describes a verb. The steps for a new one are at the top of this file.
type verb struct {
	name     string
	args     string // as its help shows them
	min, max int    // number of arguments; max below 0: any
	brief    string // one line
	help     string // the output, an example, and special cases as a list
	hint     string // follows the usage line after a wrong number of arguments

	// The flags that it shares with other verbs: see addFlags.
	atRev      bool   // it takes -r
	rev        string // the meaning of -r, if not the usual one
	atNode     bool   // it takes -local
	durable    bool   // it writes, and takes -durable
	force      string // the meaning of -f, if it takes that
	expires    bool   // it takes -ttl
	hasSession bool   // it takes -lease
	formats    string // the formats of -o besides text

	// How it is run: see runVerb.
	compares         bool   // the second argument is a revision, for invocation.rev
	connects         bool   // it connects itself, after it has checked its arguments, or needs no node
	choosesCluster   bool   // it reads its client file itself, or needs none
	waits            bool   // it waits while no node can be reached; one that connects itself decides that itself
	survivesOutage   bool   // its command or rendering continues when no node can be reached
	cleansUpOnSignal bool   // a signal ends its context, in place of the process
	runs             bool   // a command follows the arguments. Implies -grace, connects and cleansUpOnSignal
	after            string // the flag that is followed by a command to run

	run      action
	setup    func(fs *flag.FlagSet) action // in place of run, for a verb with flags of its own
	complete completer                     // nil: its first argument is a path
}

// action executes a verb.
type action func(ctx context.Context, inv *invocation, args []string) error

// bindVerbs returns a group of verbs for package cli.
func (inv *invocation) bindVerbs(title string, verbs ...verb) cli.Group {
	group := cli.Group{Title: title}
	for _, v := range verbs {
		fs := new(flag.FlagSet)
		if v.setup != nil {
			v.run = v.setup(fs)
		}
		v.addFlags(fs, inv)
		group.Verbs = append(group.Verbs, &cli.Verb{
			Name: v.name, Args: v.args, Brief: v.brief, Help: v.help, UsageHint: v.hint,
			Min: v.min, Max: v.max, Runs: v.runs, RunsAfter: v.after, Flags: fs,
			Run: func(args, command []string) error {
				inv.verb, inv.command = v, command
				return inv.runVerb(args)
			},
			Complete: v.cliCompleter(inv),
		})
	}
	return group
}

// globalFlags adds the flags of all verbs.
func (inv *invocation) globalFlags(fs *flag.FlagSet) {
	inv.addr = cli.ClusterAddr()
	fs.Var(wordFlag{set: inv.setAddr}, "a",
		"the `address` of a node, or several with commas: host:port, or host for port 8046 (default: DOOZER_URI, the "+
			"client file, or else "+cli.DefaultAddr+")")
	inv.file.AddFlag(fs)
	inv.tls.Flags(fs)
	fs.Var(limitFlag(&inv.limit), "t", "give up after this `time`: seconds, or with a unit, as in 300ms or 2m")
	fs.Var(choiceFlag(&inv.color, "auto", "auto", "always", "never"), "color",
		"`when` to print colours: always, never or auto")
}

// addFlags adds the flags that several verbs have in common.
func (v *verb) addFlags(fs *flag.FlagSet, inv *invocation) {
	switch {
	case v.atRev && v.waits:
		fs.Func("r", "start at this `revision` (default: the next change)", inv.setRev)
	case v.atRev:
		fs.Func("r", cmp.Or(v.rev, "read at this `revision`, waiting for it if necessary"),
			inv.setRev)
		fs.Var(wordFlag{set: inv.setTime}, "at", "read at this `time`: "+quantity.PastForms)
	}
	if v.atNode {
		fs.BoolVar(&inv.local, "local", false, "read this node's state, even without quorum. It can be stale")
	}
	if v.durable {
		fs.BoolVar(&inv.durable, "durable", false, "wait until a quorum has the write on disk, even in fast mode")
	}

	if v.formats != "" {
		formats := strings.Split(inText+", "+v.formats, ", ")
		fs.Var(choiceFlag(&inv.format, "", formats...), "o",
			"the `format`: text; json, one object per line; or raw, values only")
	}
	if v.force != "" {
		fs.BoolVar(&inv.force, "f", false, v.force)
	}
	if v.expires {
		fs.Var(limitFlag(&inv.lifetime), "ttl",
			"the TTL: delete the file after this `time` without a write, as in 90 or 10m")
	}

	if v.runs {
		fs.Var(limitFlag(&inv.runner.Grace), "grace", "kill the command this `time` after -stop-signal")
		fs.Var(signalFlag(&inv.runner.StopSignal), "stop-signal", "the `signal` that stops the command, as in INT")
	}
	if v.hasSession {
		fs.Func("lease",
			"the session's TTL, a `time` from 1 s to a day, in place of /ctl/lease",
			inv.setLease)
	}
}

func (inv *invocation) setAddr(addr string) error {
	inv.addr = addr
	inv.addrs++
	return nil
}

func (inv *invocation) setRev(text string) (err error) {
	inv.rev, err = parseRev(text)
	if err == nil && *inv.rev < 0 {
		err = fmt.Errorf("%q is not a revision to read at", text)
	}
	return err
}

func (inv *invocation) setTime(text string) (err error) {
	inv.atText = text
	inv.at, err = cli.ParsePast(text, time.Now())
	return err
}

func (inv *invocation) setLease(text string) (err error) {
	if inv.lease, err = quantity.ParseSeconds(text); err != nil {
		return err
	}
	return proto.CheckSessionLease(inv.lease)
}

// wordFlag is like a flag of flag.Func, but a shell offers some words for it, or nothing, in place
// of the files of this machine.
type wordFlag struct {
	set       func(text string) error
	words     []string
	byDefault string // for the help
}

func (f wordFlag) Set(text string) error { return f.set(text) }

func (f wordFlag) String() string { return f.byDefault }

func (f wordFlag) Values() []string { return f.words }

// choiceFlag returns a flag whose value is one of some words.
func choiceFlag(value *string, byDefault string, words ...string) wordFlag {
	choose := func(text string) error {
		if !slices.Contains(words, text) {
			return fmt.Errorf("%q is not one of %s", text, strings.Join(words, ", "))
		}
		*value = text
		return nil
	}
	return wordFlag{choose, words, byDefault}
}

func parseRev(s string) (*int64, error) {
	rev, err := strconv.ParseInt(s, 10, 64)
	if err != nil { // probably a value in its place
		return nil, usageError("the revision has to be a number, as in 16385, or 0 or -1")
	}
	if rev < client.Clobber {
		return nil, cli.Usagef("%.40q is not a revision, as in 16385, or 0 or -1", s)
	}
	return &rev, nil
}

// limitFlag returns a flag with a time: a number of seconds, or a duration in the form of Go.
func limitFlag(limit *time.Duration) wordFlag {
	set := func(text string) (err error) {
		if *limit, err = quantity.ParseSeconds(text); err == nil && *limit <= 0 {
			err = fmt.Errorf("%.40q is not above zero, as in 5 or 300ms", text)
		}
		return err
	}
	return wordFlag{set: set, byDefault: limit.String()}
}
