package main

import (
	"github.com/ha/doozer/cmd/internal/cli"
)

const about = `Doozer keeps a small amount of important data for many machines, as a tree of
files, on a cluster of a few nodes. doozer is its client for the shell. Every
change has a number, its revision, and a write can depend on the revision of a
file.
`

const aboutFlags = `The address can have the secret, as in "doozer:?ca=10.0.0.1&sk=<secret>".
Otherwise it is that of a named client file, of DOOZER_USER, DOOZER_RWSECRET or
DOOZER_ROSECRET, or of a default client file.
"doozer:?cn=<name>" is a cluster by its name. DOOZER_BOOT_URI has the address of
another cluster then, which knows where this one is.

Verbs that read several files read them all at one revision.

If its node is lost, doozer continues at another node of the cluster. It gives
up when it has found none for 5 s, and with -local at once. These verbs wait
instead, and say so on standard error: watch, wait, wait-durable, register,
session; lock and elect without -n; template and exec without -once; leader with
-follow. -t limits that.
`

// helpTopics returns what doozer explains besides its verbs and flags.
func helpTopics() []cli.Topic {
	return []cli.Topic{
		cli.ExitStatus(map[int]string{
			1:              "no: the user may not (can), or you have not agreed (deldir)",
			3:              "no node accepts writes here",
			4:              "that revision is no longer kept",
			5:              "revision mismatch: a file is newer, or exists already",
			6:              "bad path or glob",
			20:             "not a directory",
			21:             "is a directory",
			22:             "no such file or directory",
			exitData:       "the input is invalid",
			exitRefused:    "refused: the cluster would lose its quorum",
			exitLost:       "the session was lost, or the lock, leadership or registration",
			exitLocked:     "another process has the lock, or is the leader",
			exitNotDurable: "the write was applied, but is not known to be on disk (-durable)",
			exitLate:       "the time limit passed, usually that of -t",
			exitNoRun:      "the command could not be run",
			exitOther:      "no quorum, permission denied, or another error; or no such command",
		}, aboutExits),
		{
			Name: "commands", Title: "Commands that doozer runs", Notes: aboutCommands,
			Text: "A command inherits the environment, with the secrets. These variables are added:\n",
			Items: []cli.Item{
				{Name: "DOOZER_URI", Text: "the address that doozer was given, with its secret"},
				{Name: "DOOZER_CLIENT_FILE", Text: "the client file, if doozer has its secret from one"},
				{Name: "DOOZER_LOCK_TOKEN", Text: "the fencing token (lock, elect)"},
				{Name: "DOOZER_LOCK_FILE", Text: "the file that holds the lock (lock, elect)"},
				{Name: "DOOZER_SESSION", Text: "the name of the session (session, lock, elect)"},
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
				Text: "the cluster that knows where the one in DOOZER_URI is, if that is a name",
			},
			cli.Item{Name: "NO_COLOR", Text: "with any value: print no colours"}),
	}
}

const aboutExits = `- To tell the causes of 127 apart, look for "no quorum" or "permission denied"
  in the message.
- After 74, 124, 130, or "outcome unknown", a write may have happened or not.
- After a signal doozer cleans up, and ends by the same signal. A shell shows
  128 plus its number, as in 143 for SIGTERM, and systemd sees a clean stop.
- If a command was run, its exit status is passed on, or 128 plus the number of
  the signal that ended it.
`

const aboutCommands = `This holds for the commands of lock, elect, session, register and exec:

- -t limits the time until the command runs, but not the command.
- The exit status is that of the command, and doozer prints no message of its
  own.
- To end the command, doozer sends SIGTERM, or -stop-signal, to its process
  group, and kills the group after -grace. Processes that are left when the
  command ends by itself continue, without the lock.
- Signals that doozer receives go to the command, as with sudo: it can reload
  after SIGHUP, or finish its work after SIGQUIT. SIGINT and SIGTERM also end
  the processes that it has started.
- In a systemd unit, set KillMode=mixed. Otherwise the command gets SIGTERM
  twice.
- If doozer is killed (SIGKILL), so is the command on Linux, but not the
  processes that it has started. On other systems it continues.
- While doozer alone is stopped (SIGSTOP), the command continues, after a while
  without the lock. The fencing token protects against that.
- On a terminal the command is in the foreground, and Ctrl-C goes to it. Ctrl-Z
  stops both, and the command continues only if the lock is still held. (On
  systems other than Linux, Ctrl-Z stops the command alone.) A pager for
  doozer's output cannot read the keyboard meanwhile.
`
