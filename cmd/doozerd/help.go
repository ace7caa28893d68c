package main

import "github.com/ha/doozer/cmd/internal/cli"

// Each of these, alone, prints the manual page: for man, or in Markdown. They are for "make man",
// and not among the flags.
const (
	manArg      = "-man"
	markdownArg = "-markdown"
)

// topic is a group of flags that the help explains together.
type topic struct {
	title string
	flags []string
}

func flagTopics() []topic {
	return []topic{
		{
			"the cluster",
			[]string{
				"peers", "members", "listen", "advertise", "http", "hosts", "cluster-name", "b", "data-dir",
				"journal-socket", "fast-writes", "prefer", "secrets", "open-reads", "open-writes",
			},
		},
		{"emergencies", []string{
			"force-quorum", "follow", "yes", "restore-journal", "restore-alone", "restore-above", "salvage", "restore",
		}},
		{"DNS", []string{"dns", "dns-zone", "dns-dir", "dns-user", "dns-open"}},
		{"etcd's clients", []string{"etcd", "etcdcerts", "etcdflags"}},
		{"limits", []string{"max-bytes", "max-clients", "max-clients-host", "max-watches", "hist", "histbytes"}},
		{"failures", []string{"timeout", "fill", "pulse", "drain"}},
		{"TLS", []string{"tlscert", "tlskey", "tlsca", "tlscakey", "tlslifetime", "tlsclients"}},
		{
			"settings, log and more",
			[]string{"config", "check", "check-secrets", "loglevel", "logformat", "pprof", "alive", "v", "version"},
		},
	}
}

// program returns the texts of doozerd. The help shows the topics that have a name.
func program() *cli.Program {
	p := &cli.Program{Name: "doozerd", Brief: "run a node of a Doozer cluster", Usage: "[flags]", About: about}
	fs := new(options).flagSet()
	for _, t := range flagTopics() {
		p.Topics = append(p.Topics, cli.Topic{
			Name:  t.title,
			Title: "Flags for " + t.title,
			Items: cli.FlagItems(fs, t.flags...),
		})
	}

	p.Topics = append(p.Topics, setupTopics()...)
	p.Topics = append(p.Topics,
		cli.Topic{Name: "settings", Title: "Settings", Text: aboutSettings},
		cli.Topic{
			Name: "environment", Title: "Environment",
			Items: []cli.Item{
				{
					Name: "DOOZERD_<FLAG>",
					Text: "a flag, as in DOOZERD_MAX_BYTES=2GB. An empty variable counts as not set",
				},
				{
					Name: "DOOZER_RWSECRET",
					Text: "the secret for reads and writes, and for nodes that join (default: open to all)",
				},
				{Name: "DOOZER_ROSECRET", Text: "the secret for reads (default: open to all)"},
				{
					Name: "DOOZER_RWSECRET_FILE, DOOZER_ROSECRET_FILE",
					Text: "files with these secrets. Other users must not be able to read them",
				},
				{
					Name: "DOOZER_RWSECRET_OLD, DOOZER_ROSECRET_OLD",
					Text: "the secrets before these, which stay valid while they are replaced; also with _FILE",
				},
				{
					Name: "DOOZER_METRICS_SECRET",
					Text: "the secret for monitors, which opens metrics and health, and no file; also with _FILE",
				},
			},
			Notes: "All nodes of a cluster need the same secrets.\n",
		},
		cli.Topic{
			Title: "Exit status",
			Items: []cli.Item{
				{Name: "0", Text: "a signal has ended it; or, with -check, nothing is wrong"},
				{Name: "1", Text: "it could not start, or not continue: one line on standard error says why"},
				{Name: "2", Text: "a flag or another setting is wrong"},
			},
			Notes: "After a panic, which is a bug, it ends by SIGABRT.\n",
		})
	return p
}

const about = `For a cluster of three with journals, TLS and secrets, describe it once, and join
each machine. "doozerd init -h" and "doozerd join -h" say more:

    doozerd init prod 10.0.0.1 10.0.0.2 10.0.0.3
    ssh 10.0.0.1 sudo doozerd join - <prod.cluster

Nodes keep all data in memory. With -data-dir, doozerd starts doozer-backup,
which has to be in the same folder or in PATH. That writes a journal of the data
to the folder, and ends when everything is on disk. Without -data-dir the data
is lost with the last node, and without secrets everyone who reaches a port can
read and write everything.

Without flags, a node is a cluster of its own, in memory alone.

doozerd runs in the foreground, and logs to standard error. On SIGTERM or SIGINT
it hands over to the other nodes, for up to -drain, and ends. A second signal
ends it at once.
`

const aboutSettings = `Each flag can also be set in the environment, or in the file of -config:

    # /etc/doozer/doozerd.conf
    listen = :8046
    peers = 10.0.0.1:8046, 10.0.0.2:8046, 10.0.0.3:8046
    members = 3
    loglevel = warn

- The command line comes first, then the environment, then the file.
- An unknown name is an error.
- These earlier names work everywhere, too: recover for data-dir, l for listen,
  w for http, a for peers, and c for cluster-name.
- Times are in seconds, or have a unit, as in 1m30s or 70ms.
- On SIGHUP a running node reads the file again. It applies what it can, and
  logs which settings need a restart. Without -config, SIGHUP ends the node.
`
