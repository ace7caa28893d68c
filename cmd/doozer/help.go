package main

import (
	"context"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/version"
)

var versionVerb = subcmd.Verb{
	Name: "version", Connects: true, ChoosesCluster: true,
	Brief: "print the version",
	Help: `Prints the version of this program, as -v does. It needs no cluster.

    $ doozer version
`,
	Run: func(_ context.Context, inv *subcmd.Invocation, _ []string) error {
		return inv.Printf("doozer %s\n", version.Long())
	},
}

const about = `Doozer is a distributed key-value store for configuration, locks and service
discovery. Keys are paths, and are called files. Every change has a number, its
revision, and a write can depend on a file's revision (compare-and-set).
`

const nextSteps = `A file is a key with a value. Run "doozerd" in another terminal, and then try
"doozer put /config/port 80". For a job that must run on one machine only, see
lock. For services, see register. For configuration, see import and template.

"doozer help all" lists all subcommands.`

const aboutFlags = `The secret comes from the first of: the address, as in
"doozer:?ca=10.0.0.1&sk=<secret>"; a named client file; DOOZER_USER;
DOOZER_RWSECRET; DOOZER_ROSECRET; a default client file.

Subcommands that read several files read them at one revision.

A directory can end with a slash. As a glob, it means all files below it.
Because "/app/$UNSET" looks the same, these refuse the slash: lock, elect and
mv; deldir and undo with -f; cp with -delete; import with -f, -delete or
-unchanged-since.

If a node is lost, doozer fails over to another. With no node left, doozer gives
up after 5 s, or with -local at once. These subcommands wait instead, up to -t:
watch, wait, wait-durable, register, session; lock and elect without -n;
template and exec without -once; leader with -follow.
`

// synonyms returns the manual's words for those that people know from other systems.
func synonyms() map[string]string {
	return map[string]string{
		"acl":        "permission",
		"add":        "create",
		"change":     "rotate replace",
		"create":     "add",
		"credential": "secret",
		"delete":     "remove",
		"docker":     "container",
		"golang":     "go",
		"javascript": "typescript",
		"k8s":        "kubernetes",
		"key":        "file",
		"migrate":    "move",
		"mutex":      "lock",
		"node":       "member machine",
		"password":   "secret",
		"revert":     "undo",
		"role":       "group",
		"server":     "node member machine",
		"ssl":        "tls",
		"update":     "upgrade",
	}
}

// helpTopics returns what doozer explains besides its verbs and flags.
func helpTopics() []cli.Topic {
	return []cli.Topic{
		cli.ExitStatus(map[int]string{
			1:                      "no permission (can), a difference (diff), or you declined (deldir, undo, drain)",
			3:                      "no node accepts writes here",
			4:                      "that revision is no longer kept",
			5:                      "revision mismatch: a file is newer, or exists already",
			6:                      "bad path or glob",
			20:                     "not a directory",
			21:                     "is a directory",
			22:                     "no such file or directory",
			subcmd.ExitData:        "the input is invalid",
			subcmd.ExitRefused:     "refused: the cluster would lose its quorum",
			subcmd.ExitLost:        "the session was lost, or the lock, leadership or registration",
			subcmd.ExitLocked:      "another process has the lock, or is the leader",
			subcmd.ExitNotDurable:  "the write was applied, but is not known to be on disk (-durable)",
			subcmd.ExitRejected:    "a mirror rejects the written files (-wait)",
			subcmd.ExitBehind:      "not all mirrors have confirmed the written files in time (-wait)",
			subcmd.ExitUnconfirmed: "nobody follows the written files, or not all can confirm them (-wait)",
			subcmd.ExitLate:        "timeout, usually that of -t",
			subcmd.ExitNoRun:       "the command could not be run",
			subcmd.ExitOther:       "no quorum, permission denied, or another error; or no such command",
		}, aboutExits),
		{
			Name: "commands", Title: "Commands that doozer runs", Notes: aboutCommands,
			Text: "A command inherits the environment, with the secrets. These variables are added:\n",
			Items: []cli.Item{
				{Name: "DOOZER_URI", Text: "the address of -a, with its secret, unless a default client file applies"},
				{Name: "DOOZER_CLIENT_FILE", Text: "the file of -client-file"},
				{Name: "DOOZER_INHERITED_FILE", Text: "doozer's client file, as a default that the command can override"},
				{Name: "DOOZER_INHERITED_URI", Text: "doozer's address without its secret; the command's own client file overrides it"},
				{Name: "DOOZER_LOCK_TOKEN", Text: "the fencing token (lock, elect)"},
				{Name: "DOOZER_LOCK_FILE", Text: "the file that holds the lock (lock, elect)"},
				{Name: "DOOZER_SESSION", Text: "the name of the session (session, lock, elect)"},
				{Name: "DOOZER_OUTER_SESSIONS", Text: "the enclosing sessions, if these three are nested"},
				{Name: "DOOZER_PATH", Text: "the file that has changed (watch)"},
				{Name: "DOOZER_REV", Text: "the revision of the change (watch)"},
				{Name: "DOOZER_EVENT", Text: "set, del or batch (watch)"},
				{Name: "DOOZER_FILE", Text: "the file that was rendered (template)"},
			},
		},
		cli.Environment("",
			cli.Item{Name: "DOOZER_CLIENT_FILE", Text: "as -client-file"},
			cli.Item{
				Name: "DOOZER_BOOT_URI",
				Text: "the name service, a cluster that resolves \"doozer:?cn=<name>\"",
			},
			cli.Item{Name: "EDITOR", Text: "the editor of \"doozer edit\""},
			cli.Item{Name: "NO_COLOR", Text: "any value disables colours"}),
	}
}

const aboutExits = `- With 127, look for "no quorum" or "permission denied" in the message.
- With -o json, the line for 5, 64 and 65 is a JSON object with the fields
  "error" and "status".
- After 74, 124, 130 or "outcome unknown", a write may or may not have happened.
- After a signal doozer cleans up, and exits by that signal. A shell shows 128
  plus its number, and systemd sees a clean stop.
- A command's exit status is passed on, or 128 plus the signal that killed it.
`

const aboutCommands = `For the commands of lock, elect, session, register and exec:

- -t limits the wait before the command runs, not the command.
- doozer exits with the command's status.
- To stop the command, doozer sends -stop-signal to its process group, and
  SIGKILL after -grace. If the command exits by itself, its children keep
  running, without the lock.
- doozer forwards signals, as sudo does. SIGINT and SIGTERM also reach the
  command's children. Under systemd set KillMode=mixed, or SIGTERM arrives
  twice.
- If doozer is killed, its second process, command-watcher, kills the process
  groups of the command, checks and hooks at once. Windows has no watcher, and a
  killed watcher stops nothing. On Linux the watcher also kills other
  descendants that have run for at least a second, as under "su -c".
- doozer cannot stop a daemon that detaches itself. Only root can stop a process
  that changes its user.
- After SIGSTOP to doozer alone, the command outlives the lock. The fencing
  token protects against that.
- On a terminal the command has the foreground and gets Ctrl-C, so a pager
  cannot read the keyboard. On Linux, Ctrl-Z stops both, and the command resumes
  only if the lock is still held. Elsewhere Ctrl-Z stops the command alone.
`
