package main

import (
	"flag"
	"io"
	"os"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/settings"
)

// Either of these arguments, given alone, prints the manual page: for man, or in Markdown. They exist
// for "make man", and are not listed among the flags.
const (
	manArg      = "-man"
	markdownArg = "-markdown"
)

// helpForAll is the command that lists all flags, also on a terminal.
const helpForAll = "doozerd help all"

// printHelp prints the help topic that words name. Without words it prints the overview, which is
// shortened on a terminal.
func printHelp(out io.Writer, words []string) error {
	p := program()
	if f, ok := out.(*os.File); ok {
		p.Width = cli.TerminalWidth(f)
	}
	return p.Help(out, words)
}

// flagItems returns the help entries for the flags in rows, including their aliases.
func flagItems(fs *flag.FlagSet, rows []settings.Row) (items []cli.Item) {
	for _, r := range rows {
		item := cli.FlagItems(fs, r.Name)[0]
		if r.Alias != "" {
			item.Text += ". Alias: -" + r.Alias
		}
		items = append(items, item)
	}
	return items
}

// program returns the content of doozerd's help and manual page. The help shows only the topics that
// have a Name.
func program() *cli.Program {
	p := &cli.Program{
		Name: "doozerd", Brief: "run a node of a Doozer cluster", Usage: "[flags]", About: about,
		Next: `"` + helpForAll + `" lists all flags, topics and further subcommands.`,
	}
	fs := new(options).flagSet()
	for _, t := range settings.NodeTopics() {
		p.Topics = append(p.Topics, cli.Topic{
			Name:  t.Title,
			Title: "Flags for " + t.Title,
			Items: flagItems(fs, t.Rows),
		})
	}

	p.Topics = append(p.Topics, setupTopics()...)
	p.Topics = append(p.Topics,
		cli.Topic{Name: "maintenance", Title: "Maintenance", Text: aboutMaintenance},
		cli.Topic{Name: "settings", Title: "Settings", Text: aboutSettings},
		cli.Topic{
			Name: "environment", Title: "Environment",
			Items: []cli.Item{
				{
					Name: "DOOZERD_<FLAG>",
					Text: "a flag, as in DOOZERD_MAX_BYTES=2GB. Empty means unset, but is an error for a flag " +
						"that names the cluster, or guards data or access, such as -peers, -data-dir or -tlscert",
				},
				{
					Name: "DOOZER_RWSECRET",
					Text: "the read-write secret (root token), also for joining nodes (default: open to all)",
				},
				{Name: "DOOZER_ROSECRET", Text: "the read-only secret (default: open to all, until the first user)"},
				{
					Name: "DOOZER_RWSECRET_FILE, DOOZER_ROSECRET_FILE",
					Text: "files with these secrets; must not be world-readable",
				},
				{
					Name: "DOOZER_RWSECRET_OLD, DOOZER_ROSECRET_OLD",
					Text: "the previous secrets, during a rotation; also with _FILE",
				},
				{
					Name: "DOOZER_METRICS_SECRET",
					Text: "the secret for metrics and health only; also with _FILE",
				},
			},
			Notes: "All nodes of a cluster need the same secrets. An empty secret is an error,\nunless -open-writes or -open-reads is set. So is an unknown DOOZER_ variable\n" +
				"at a node that lacks a secret, and listens on more than loopback.\n",
		},
		cli.Topic{
			Title: "Exit status",
			Items: []cli.Item{
				{Name: "0", Text: "stopped by a signal; or -check found nothing wrong"},
				{Name: "1", Text: "it could not start or continue; standard error says why"},
				{Name: "2", Text: "a flag or setting is invalid"},
				{Name: "3", Text: "join -exit-code has changed a file"},
			},
			Notes: "A panic, which is a bug, ends in SIGABRT.\n",
		})
	return p
}

const about = `To try Doozer, start one node, and use it with the program doozer, or at
http://localhost:8080. -listen and -http choose other addresses:

    doozerd -data-dir data

Everyone who reaches a port of this node can read and write. With -data-dir, a
write is on disk before the client gets an answer. That needs doozer-backup,
next to doozerd or in PATH. Without -data-dir, the data is in memory only.

To set up a durable cluster with TLS and secrets, describe it once, and join
each machine. See "doozerd init -h" and "doozerd join -h":

    doozerd init prod 10.0.0.1 10.0.0.2 10.0.0.3
    ssh 10.0.0.1 sudo doozerd join - <prod.cluster

doozerd runs in the foreground, and logs to standard error. SIGTERM or SIGINT
starts a graceful shutdown, and a second signal exits at once.
`

const aboutMaintenance = `"doozerd roll" takes a changed cluster file or a new release to all machines.
"doozerd cluster-file" on a node writes that file again, and "doozerd rotate"
replaces the secrets and the CA. Each of them explains its flags with -h.
`

const aboutSettings = `Each flag can also be set in the environment, or in the file of -config:

    # /etc/doozer/doozerd.conf
    listen = :8046
    peers = 10.0.0.1:8046, 10.0.0.2:8046, 10.0.0.3:8046
    members = 3
    loglevel = warn

- Flags override the environment, which overrides the file.
- Aliases work everywhere. An unknown name is an error.
- Times are in seconds, or have a unit, as in 1m30s or 70ms.
- SIGHUP reloads the file, and logs which settings need a restart. Without
  -config, SIGHUP stops the node.
`

// hintForWord returns the advice for an unexpected argument, which may be a subcommand of another
// server.
func hintForWord(word string) string {
	switch word {
	case "status", "health", "info":
		return "doozer status shows the state of the cluster"
	case "members", "member":
		return "doozer members lists the members"
	case "validate", "check", "configtest":
		return "doozerd -check -config <file> checks the settings"
	case "start", "run", "serve", "server", "agent":
		return "a node needs no subcommand, as in doozerd -data-dir <directory>"
	case "snapshot", "backup", "restore":
		return "doozer-backup help lists the commands for backups"
	}
	return helpForAll + " lists all flags"
}
