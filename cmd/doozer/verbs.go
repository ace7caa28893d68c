// To add a subcommand, which the code calls a verb:
//
//  1. Choose its package below internal: files, bulk, coordination or admin. Each doc.go says what
//     belongs there. They share internal/subcmd, and do not import each other.
//  2. Export a variable of type subcmd.Verb from the file of its subject, or from a new file. Give
//     it Name, Args, Min, Max, Brief, Help and Run. Its help needs an example: an indented line that
//     begins with "$ doozer <name>". RevVerb in admin/status.go is a short model, and WalkVerb in
//     files/read.go reads a glob.
//  3. Add its flags. Fields turn on the shared ones, such as Formats for -o. AtRev (-r) and AtNode
//     (-local) work only if reads get inv.ReadOptions(). For flags of its own, set Setup in place
//     of Run, as CpVerb in bulk/cp.go does. Flags of one name take a value in all verbs, or in none.
//  4. In Run, use inv.Client, which is connected, and print with inv.PrintLine or another method in
//     subcmd/output.go. A verb that writes sets Durable, and uses inv.Writer(). If one write does
//     not cover its result, it needs a subcmd.DiskWait. Return errors: subcmd/exit.go prints them,
//     and chooses the exit status.
//  5. List the variable under a heading of the help in program, below. The help and the completion
//     follow from that. If the verb sets Waits or Runs, add it to the list of such verbs in help.go.
//     Remove a row of habits.go that treats the new name as a wrong guess.
//  6. Run "make man", which writes internal/release/man/doozer.1 and doc/commands/doozer.md.
//  7. Test it with a script, testdata/<name>.txtar: go test ./cmd/doozer -run TestScripts/<name>.
//     globs.txtar is a short model. The language is that of package testscript, and main_test.go
//     adds a node and commands such as "fails". A script that needs real nodes goes into
//     testdata/cluster, and runs as TestCluster/<name>. Tests that run no command line lie in the
//     verb's package. Also add a line to failoverCommands in failover_test.go.
//
// A new verb of the protocol is another matter: see proto/verbs.

package main

import (
	"os"

	"github.com/ha/doozer/cmd/doozer/internal/admin"
	"github.com/ha/doozer/cmd/doozer/internal/bulk"
	"github.com/ha/doozer/cmd/doozer/internal/coordination"
	"github.com/ha/doozer/cmd/doozer/internal/files"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/doc"
)

// program returns the verbs, flags and texts of doozer.
func program(inv *subcmd.Invocation) *cli.Program {
	p := &cli.Program{
		Name:  "doozer",
		Brief: "read, write and watch the files of a Doozer cluster",
		Usage: "[-a <address>] [flags] <subcommand> [arguments]",
		About: about,
		Next:  nextSteps,
		Width: cli.TerminalWidth(os.Stdout),
		Groups: []cli.Group{
			inv.BindVerbs("Everyday",
				files.GetVerb, files.PutVerb, files.LsVerb, files.WalkVerb, files.EditVerb, files.RmVerb,
				files.WatchVerb, admin.LogVerb, bulk.UndoVerb, admin.StatusVerb),
			inv.BindVerbs("Files",
				files.SetVerb, files.AddVerb, files.DelVerb, files.DeldirVerb, files.StatVerb, files.FindVerb,
				files.TreeVerb, bulk.DiffVerb, bulk.CpVerb, bulk.MvVerb, files.TxnVerb),
			inv.BindVerbs("Configuration",
				bulk.ImportVerb, bulk.ExportVerb, files.WatchersVerb, coordination.TemplateVerb, coordination.ExecVerb),
			inv.BindVerbs("Coordination",
				coordination.LockVerb, coordination.ElectVerb, coordination.LeaderVerb, coordination.LocksVerb,
				coordination.RegisterVerb, coordination.ServicesVerb, coordination.DrainVerb, coordination.UndrainVerb,
				coordination.SessionVerb, coordination.SessionsVerb),
			inv.BindVerbs("Administration",
				admin.ClientsVerb, admin.MembersVerb, admin.UserVerb, admin.CanVerb, admin.ClientFileVerb,
				admin.EndSessionsVerb, admin.BenchVerb, completionVerb, versionVerb),
			inv.BindVerbs("Low-level",
				files.GetdirVerb, files.TouchVerb, files.WaitVerb, files.WaitDurableVerb,
				admin.RevVerb, admin.SelfVerb, admin.NopVerb, coordination.EsetVerb, coordination.CheckinVerb),
		},
		Flags:  cli.NewFlags(),
		Hint:   aboutFlags,
		Topics: helpTopics(),
		Others: otherVerbs,
		Out:    inv.Out,
		Errs:   inv.Errs,

		Manual:  doc.Pages,
		Outside: doc.Outside(),
		Moved:   doc.Moved(),

		Synonyms: synonyms(),
	}
	inv.GlobalFlags(p.Flags)
	return p
}
