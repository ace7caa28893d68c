package main

import (
	"slices"
	"strings"

	"github.com/ha/doozer/client"
)

// habit is a command that people know from another tool, with the equivalent doozer command. A habit is
// not an alias: the typed command still fails, but its error ends with the advice.
//
// A pattern has words, flags in any order, and placeholders. Words in lower case also match in upper
// case. fitsWord says what each placeholder matches.
type habit struct {
	typed  string // patterns, separated by " | ". The manual shows the first
	advice string // the command to suggest, with the placeholders of the patterns
	note   string // a difference that the user has to know
	after  error  // the error that the typed command causes; nil means a usage error
}

// toolHabits lists the commands that people know from one other tool, such as etcdctl.
type toolHabits struct {
	tool   string
	habits []habit
}

const (
	noteDeldir = "deldir asks first, or needs -f"
	noteTTL    = "a write sets the TTL"
	noteTry    = "-n means that lock does not wait"
)

// habitTable lists the commands that people know from other tools, each with its doozer equivalent.
// "make man" writes the tables of doc/other-tools.md from this list.
func habitTable() []toolHabits {
	return []toolHabits{
		{"etcdctl", []habit{
			// Flags that select the cluster come first, since no other advice helps without them.
			{
				typed:  "--endpoints=<urls> ... | -http-addr=<urls> ... | -server=<urls> ...",
				advice: "doozer -a <address> status", note: "-a names the nodes, whose port is 8046 by default",
			},
			{
				typed:  "--cacert=<ca> ... | --user=<login> ... | --password=<value> ... | -token=<value> ...",
				advice: "doozer -client-file <client-file> status", note: "a client file has the CA and the secret",
			},
			{typed: "get <prefix> --prefix", advice: "doozer walk '<prefix>**'"},
			{typed: "get <prefix> --prefix --keys-only | get <prefix> --keys-only", advice: "doozer find '<prefix>**'"},
			{typed: "get <path> --print-value-only | get <path> -raw", advice: "doozer get -o raw <path>"},
			{typed: "get <prefix> --prefix --print-value-only", advice: "doozer walk -o raw '<prefix>**'"},
			{typed: "get <prefix> --prefix -w=json", advice: "doozer walk -o json '<prefix>**'"},
			{typed: "get <path> --rev=<rev>", advice: "doozer get -r <rev> <path>"},
			{
				typed:  "get <path> -w=json | get <path> --write-out=json | get <path> -json",
				advice: "doozer get -o json <path>",
			},
			{typed: "put <path>", advice: "doozer put <path> -", note: "the value - means standard input"},
			{typed: "del <path>", advice: "doozer rm <path>", note: "rm needs no revision"},
			{typed: "del <path> --prefix | rm <path> --prefix", advice: "doozer deldir <path>", note: noteDeldir},
			{typed: "watch <prefix> --prefix | watch <prefix> --recursive", advice: "doozer watch '<prefix>**'"},
			{
				typed:  "lease grant <time> | put <path> <value> --lease=<id>",
				advice: "doozer put -ttl <time> <path> <value>", note: noteTTL,
			},
			{
				typed:  "lease keep-alive <id>",
				advice: "doozer session -set <path>=<value> <command...>", note: "a session lasts while its command runs",
			},
			{typed: "lease timetolive <id>", advice: "doozer stat <path>"},
			{typed: "lease revoke <id>", advice: "doozer rm <path>", note: "a TTL belongs to one file"},
			{typed: "lease list", advice: "doozer sessions"},
			{typed: "elect --listen <path> | elect -l <path>", advice: "doozer leader <path>"},
			{typed: "member list | members list", advice: "doozer members"},
			{typed: "member add ... | member remove ...", advice: "doozer help members"},
			{typed: "endpoint health | endpoint status | alarm list | health | cluster ...", advice: "doozer status"},
			{typed: "snapshot save <file> | backup <file>", advice: "doozer-backup snapshot -o <file>"},
			{typed: "snapshot restore ... | snapshot status ...", advice: "doozer help doc/recover.md#restore-from-a-backup"},
			{
				typed:  "compaction ... | compact ... | defrag",
				advice: "doozer help doc/data-model.md#history", note: "nodes trim their history themselves",
			},
			{typed: "check perf", advice: "doozer help bench"},
			{typed: "role list | users | groups | group", advice: "doozer user list"},
			{typed: "role add <name> | group add <name>", advice: "doozer user add @<name>"},
			{typed: "user get <user>", advice: "doozer user list <user>"},
			{typed: "user grant-role <user> <name>", advice: "doozer user join @<name> <user>"},
			{typed: "user passwd <user>", advice: "doozer user secret <user>", note: "the old secret works until you remove it"},
			{typed: "user delete <user>", advice: "doozer user remove <user>"},
		}},
		{"consul", []habit{
			{typed: "kv get <path>", advice: "doozer get -o raw <path>"},
			{
				typed:  "kv get -recurse <prefix> | get -recurse <prefix> | get --recursive <prefix>",
				advice: "doozer walk '<prefix>**'",
			},
			{typed: "kv get -keys <path> | get -keys <path>", advice: "doozer ls <path>"},
			{typed: "kv get -detailed <path> | get -detailed <path>", advice: "doozer stat -o json <path>"},
			{typed: "kv put <path> <value>", advice: "doozer put <path> <value>"},
			{
				typed:  "kv put -cas -modify-index=<rev> <path> <value> | put -cas -modify-index=<rev> <path> <value>",
				advice: "doozer set <path> <rev>", note: "set reads the value from standard input",
			},
			{typed: "kv delete <path>", advice: "doozer rm <path>"},
			{
				typed:  "kv delete -recurse <path> | delete -recurse <path> | del -recurse <path> | rm -recurse <path>",
				advice: "doozer deldir <path>", note: noteDeldir,
			},
			{
				typed:  "lock -n=<count> <path> <command...>",
				advice: "doozer lock -holders <count> <path> <command...>", note: noteTry,
			},
			{
				typed: "lock -n <count> <path> <command...>", after: client.ErrBadPath,
				advice: "doozer lock -holders <count> <path> <command...>", note: noteTry,
			},
			{typed: "kv export <path> | export <path> | dump <path>", advice: "doozer export <path> -"},
			{typed: "kv import ...", advice: "doozer import <export> /"},
			{typed: "services register <file> | services register -name=<name> ...", advice: "doozer help register"},
			{typed: "services deregister <file> | services deregister -id=<name> ...", advice: "doozer help drain"},
			{typed: "catalog services", advice: "doozer services"},
			{
				typed:  "drain -reason=<value> ... | undrain -reason=<value> ...",
				advice: "doozer help drain", note: "-m gives the reason",
			},
			{typed: "maint -disable ... | uncordon ...", advice: "doozer help undrain"},
			{
				typed:  "maint -enable ... | maint ... | cordon ...",
				advice: "doozer help drain", note: "drain takes an instance out of rotation, and undrain puts it back",
			},
			{typed: "operator raft list-peers | catalog nodes | nodes", advice: "doozer members"},
		}},
		{"kubectl", []habit{
			{typed: "describe <path>", advice: "doozer stat -o json <path>"},
			{typed: "apply ...", advice: "doozer help import", note: "import writes a directory, and put one file"},
			{typed: "auth can-i ...", advice: "doozer help can"},
		}},
		{"zkCli", []habit{
			{typed: "create <path> <value>", advice: "doozer add <path>", note: "add reads the value from standard input"},
			{typed: "create -e <path> <value>", advice: "doozer session -set <path>=<value> <command...>"},
			{typed: "set <path> <text>", advice: "doozer put <path> <value>"},
			{typed: "get -s <path>", advice: "doozer stat -o json <path>"},
			{typed: "get -w <path> | addWatch <path>", advice: "doozer watch <path>"},
			{typed: "delete <path> | remove <path> | unlink <path>", advice: "doozer rm <path>"},
			{typed: "deleteall <path> | rmr <path>", advice: "doozer deldir <path>", note: noteDeldir},
			{typed: "getAcl ... | setAcl ... | acl ... | chmod ... | auth ...", advice: "doozer help user"},
		}},
		{"redis-cli", []habit{
			{typed: "GET <path>", advice: "doozer get -o raw <path>"},
			{typed: "SET <path> <value>", advice: "doozer put <path> <value>"},
			{typed: "keys * | keys | scan ...", advice: "doozer find"},
			{typed: "keys <glob>", advice: "doozer find '<glob>'", note: "only ** matches slashes"},
			{typed: "keys <prefix>", advice: "doozer find '<prefix>**'"},
			{typed: "exists <path>", advice: "doozer stat <path>"},
			{typed: "ttl <path>", advice: "doozer stat <path>"},
			{
				typed:  "expire <path> <time> | setex <path> <time> <value> | set <path> <value> ex <time>",
				advice: "doozer put -ttl <time> <path> <value>", note: noteTTL,
			},
			{typed: "monitor", advice: "doozer watch '/**'"},
			{typed: "ping | info", advice: "doozer status"},
		}},
		{"Unix", []habit{
			{typed: "cat <path> | read <path> | show <path>", advice: "doozer get -o raw <path>"},
			{typed: "get <path>", after: client.ErrIsDir, advice: "doozer walk '<path>/**'"},
			{typed: "get <glob>", after: client.ErrBadPath, advice: "doozer walk '<glob>'"},
			{typed: "ls <glob> | stat <glob> | tree <glob>", after: client.ErrBadPath, advice: "doozer find '<glob>'"},
			{typed: "ls -R <path> | ls -r <path> | ls -lR <path> | ls --recursive <path>", advice: "doozer tree <path>"},
			{typed: "ls -la <path> | ls -al <path> | ls -lh <path> | ll <path>", advice: "doozer ls -l <path>"},
			{typed: "list <path> | dir <path>", advice: "doozer ls <path>"},
			{typed: "find <path> -name=<name>", advice: "doozer find '<path>/**<name>'"},
			{
				typed:  "grep -r <text> <path> | grep <text> <path> | search <text> <path>",
				advice: "doozer walk -o json '<path>/**'", note: "pipe the files to grep, one a line",
			},
			{
				typed: "rm -r <path> | rm -R <path> | rm -rf <path> | rm -fr <path> | rm --recursive <path> | " +
					"del -r <path> | rmdir <path>",
				advice: "doozer deldir <path>", note: noteDeldir,
			},
			{
				typed: "rm <glob>", after: client.ErrBadPath,
				advice: "doozer find '<glob>'", note: "rm deletes one file, and deldir a directory; find lists the matches",
			},
			{typed: "cp -r <path> <to> | cp -R <path> <to> | copy <path> <to>", advice: "doozer cp <path> <to>"},
			{typed: "move <path> <to> | rename <path> <to>", advice: "doozer mv <path> <to>"},
			{
				typed:  "mkdir <path> | mkdir -p <path>",
				advice: "doozer put <path>/<name> <value>", note: "a directory appears with its first file",
			},
			{typed: "tail -f <path> | tail <path>", advice: "doozer watch <path>"},
			{typed: "history <path> | blame <path> | versions <path>", advice: "doozer log <path>"},
			{typed: "log -n=<count> <path> | log --max-count=<count> <path>", advice: "doozer log -limit <count> <path>"},
			{typed: "revert <path> | restore <path> | rollback <path>", advice: "doozer undo <path>"},
		}},
	}
}

// patternsOf splits a list of patterns.
func patternsOf(typed string) []string { return strings.Split(typed, " | ") }

// otherVerbs maps one-word commands of other tools to doozer's verbs, such as "cat" to "get". It
// provides the hint for a command that fits no pattern, and for "doozer help cat".
func otherVerbs() map[string]string {
	others := make(map[string]string)
	for _, t := range habitTable() {
		for _, h := range t.habits {
			for _, pattern := range patternsOf(h.typed) {
				words, flags := splitPattern(pattern)
				isOneWord := len(flags) == 0 && !slices.ContainsFunc(words[1:], isLiteral)
				if here := advisedVerb(h.advice); isOneWord && here != "help" {
					others[words[0]] = here
				}
			}
		}
	}
	return others
}

// advisedVerb returns the word after "doozer" in a command, or "" for another program.
func advisedVerb(advice string) string {
	if words := strings.Fields(advice); words[0] == "doozer" {
		return words[1]
	}
	return ""
}
