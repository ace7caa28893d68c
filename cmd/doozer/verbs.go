// To add a subcommand, which the code calls a verb:
//
//  1. Choose its package below internal: files, bulk, coordination or admin. Each doc.go says what
//     belongs there. They share internal/subcmd, and do not import each other.
//  2. Export a variable of type subcmd.Verb from the file of its subject, or from a new file. Give
//     it Name, Args, Min, Max, Brief, Help and Run. Its help needs an example: an indented line that
//     begins with "$ doozer <name>". RevVerb in admin/status.go is a short model. CpVerb in
//     bulk/cp.go has a flag of its own, which must take a value if a flag of that name does in
//     another verb. WalkVerb in files/read.go reads a glob. -r and -local work only if reads get
//     inv.ReadOptions().
//  3. In Run, use inv.Client, which is connected, and print with inv.PrintLine or another method in
//     subcmd/output.go. A verb that writes sets Durable, and uses inv.Writer(). If one write does
//     not cover its result, it needs a subcmd.DiskWait. Return errors: subcmd/exit.go prints them,
//     and chooses the exit status.
//  4. List the variable under a heading of the help in program, below. The help and the completion
//     follow from that. help.go names the verbs that wait for a lost cluster, and those that run a
//     command. Remove a row of habits.go that treats the new name as a wrong guess.
//  5. Run "make man", which writes internal/release/man/doozer.1 and doc/commands/doozer.md.
//  6. Test it with a script in testdata: go test ./cmd/doozer -run TestScripts/<script>. A script
//     that needs real nodes goes into testdata/cluster, and runs as TestCluster/<script>. Tests
//     that run no command line lie in the verb's package.
//
// A new verb of the protocol is another matter: see internal/api/verbs.

package main

import (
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
		Groups: []cli.Group{
			inv.BindVerbs("Everyday",
				files.GetVerb, files.PutVerb, files.LsVerb, files.EditVerb, files.RmVerb, files.WatchVerb,
				admin.LogVerb, bulk.UndoVerb, admin.StatusVerb),
			inv.BindVerbs("Files",
				files.SetVerb, files.AddVerb, files.DelVerb, files.DeldirVerb, files.StatVerb, files.FindVerb,
				files.TreeVerb, bulk.CpVerb, files.TxnVerb),
			inv.BindVerbs("Configuration",
				bulk.ImportVerb, bulk.ExportVerb, coordination.TemplateVerb, coordination.ExecVerb),
			inv.BindVerbs("Coordination",
				coordination.LockVerb, coordination.ElectVerb, coordination.LeaderVerb, coordination.LocksVerb,
				coordination.RegisterVerb, coordination.SessionVerb, coordination.SessionsVerb),
			inv.BindVerbs("Administration",
				admin.ClientsVerb, admin.MembersVerb, admin.UserVerb, admin.CanVerb, admin.ClientFileVerb,
				admin.BenchVerb, completionVerb, versionVerb),
			inv.BindVerbs("Low-level",
				files.WalkVerb, files.GetdirVerb, files.TouchVerb, files.WaitVerb, files.WaitDurableVerb,
				admin.RevVerb, admin.SelfVerb, admin.NopVerb, coordination.EsetVerb, coordination.CheckinVerb),
		},
		Flags:  cli.NewFlags(),
		Hint:   aboutFlags,
		Topics: helpTopics(),
		Others: otherVerbs(),
		Out:    inv.Out,
		Errs:   inv.Errs,

		Manual:  doc.Pages,
		Outside: doc.Outside(),
		Moved:   doc.Moved(),
	}
	inv.GlobalFlags(p.Flags)
	return p
}
