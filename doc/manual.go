// Package doc holds the pages of the manual, for "doozer help". That makes the steps for an outage
// available wherever doozer is: also in an image, without a network, and while no node runs.
package doc

import (
	"embed"
	"strings"

	"github.com/ha/doozer/client/python"
	"github.com/ha/doozer/client/typescript"
)

// Pages has the pages in Markdown, by their paths in this directory.
//
//go:embed *.md commands/*.md dev/*.md examples/README.md
var Pages embed.FS

// changelog has the releases of CHANGELOG.md. "make pages" copies them, because Go cannot embed a file
// from the parent directory.
//
//go:embed changelog.txt
var changelog string

// goClient is the copy that "make pages" takes of client/README.md. If package client embedded its
// page, it would have to export it, and each edit of the page would recompile its importers.
//
//go:embed go-client.txt
var goClient string

// Outside returns the texts of the pages outside this directory, by their paths in the repository.
func Outside() map[string]string {
	return map[string]string{
		"CHANGELOG.md":                changelog,
		"client/README.md":            goClient,
		"client/python/README.md":     python.README,
		"client/typescript/README.md": typescript.README,
	}
}

// Moved maps pages and sections of earlier releases to their present places in Pages or Outside. Older
// programs and operators' notes still name them. If a page's new location has no #anchor, the page has
// kept the anchors of its sections.
func Moved() map[string]string {
	moved := map[string]string{
		"design.md":         "dev/design.md",
		"bench-appendix.md": "dev/bench-appendix.md",
		"diskless.md":       "durability.md#diskless-clusters",
		"drills.md":         "try.md#drills",
		"etcd-checker.md":   "dev/testing.md#etcds-checker",
		"etcd-move.md":      "moving.md#from-etcd",
		"fast-mode.md":      "durability.md#fast-mode",
		"guide-reload.md":   "guide-configuration.md#the-service-in-nodejs-and-go",
		"upgrade-notes.md":  "upgrade.md",
		"upgrade-older.md":  "upgrade.md",

		"examples/README.md":                    "client/README.md",
		"hacking.md#ci":                         "dev/ci.md",
		"hacking.md#find-the-code-for-a-change": "dev/code.md",
		"hacking.md#release":                    "dev/release.md",

		"bench.md#python-and-typescript":    "dev/bench-appendix.md#calls-in-python-and-typescript",
		"guarantees.md#the-times-of-a-lock": "sessions.md#lock-failover",
		"guide-election.md#failures":        "etcd.md#when-a-server-fails",
		"mirrors.md#file-format":            "proto.md#a-mirrors-saved-copy",

		"troubleshooting.md#a-node-waits":        "recover.md#nodes-wait",
		"troubleshooting.md#one-machine-is-slow": "recover.md#a-node-is-slow",
	}
	moveSections := func(from, to, anchors string) {
		for anchor := range strings.FieldsSeq(anchors) {
			moved[from+"#"+anchor] = to + "#" + anchor
		}
	}

	moveSections("hacking.md", "dev/testing.md", `the-race-detector test-helpers a-cluster-for-a-test
		tests-of-the-manual client-conformance-tests allocations screenshots search-for-bugs
		the-simulator-of-consensus the-simulation-of-whole-nodes the-simulation-of-a-fleet
		the-model-of-recovery real-processes etcds-api etcds-checker fuzzing`)
	moveSections("hacking.md", "dev/benchmarks.md", "compare-two-builds publish-benchmarks")
	moveSections("hacking.md", "dev/ci.md", "tools linters")
	moveSections("bench.md", "dev/bench-appendix.md", "at-rest the-calls-of-etcds-programs zones-and-regions")
	moveSections("by-hand.md", "proto.md", "find-a-cluster-by-its-name")
	moveSections("proto.md", "dev/libraries.md", `locks-and-elections semaphores drained-instances failover
		when-to-change-nodes late-answers large-fleets`)
	moveSections("guide-election.md", "etcd.md", "postgresql-under-patroni")
	moveSections("services.md", "resolvers.md", `during-an-outage haproxy unbound nginx dnsmasq
		systemd-resolved prometheus`)
	moveSections("http.md", "dev/libraries.md", "when-to-change-nodes late-answers")
	moveSections("http.md", "http-reference.md", "many-watches-in-one-stream after-a-recovery")
	moveSections("security.md", "threat-model.md", "who-can-do-what denial-of-service what-is-not-protected")
	moveSections("security.md", "security-reference.md", `log-in-without-a-client-file more-rules-for-users
		which-client-file-applies when-a-new-client-file-needs-a-restart audit-events`)
	moveSections("recover.md", "recover-rare.md", `two-clusters-have-met raise-the-revisions
		if-the-lost-members-return the-addresses-lead-to-different-clusters the-trees-differ
		a-node-has-given-up-its-tree a-log-entry-has-two-values acknowledged-writes-are-missing
		revisions-ahead-of-the-clock the-only-backup-is-damaged nodes-crash-at-a-change`)
	return moved
}
