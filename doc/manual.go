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

// Moved maps the pages of the previous release, and the sections that its programs name, to their present
// places in Pages or Outside. Nodes of that release and operators' notes still name them. If a page's new
// place has no #anchor, the page has kept the anchors of its sections.
func Moved() map[string]string {
	moved := map[string]string{
		"etcd-move.md":    "moving.md#from-etcd",
		"mirrors.md":      "clients.md#mirrors",
		"regions.md":      "maintenance.md#zones-and-regions",
		"resolvers.md":    "dns.md",
		"testing.md":      "client/README.md#test-your-program",
		"threat-model.md": "security-reference.md",
		"when.md":         "concepts.md#when-to-use-doozer",

		"etcd-api.md#limits":                  "limits.md#etcds-api",
		"etcd.md#when-the-port-does-not-work": "troubleshooting.md#etcds-port-does-not-work",
		"security.md#rotate-a-secret":         "maintenance.md#rotate-the-secrets-and-the-ca",
	}
	moveSections := func(from, to, anchors string) {
		for anchor := range strings.FieldsSeq(anchors) {
			moved[from+"#"+anchor] = to + "#" + anchor
		}
	}

	moveSections("clients.md", "client-reference.md", "which-cluster")
	moveSections("kubernetes.md", "kubernetes-runbook.md", "change-the-number-of-nodes restore")
	moveSections("operations.md", "maintenance.md", "checks-for-scripts")
	moveSections("production.md", "troubleshooting.md", "if-join-refuses")
	moveSections("recover.md", "recover-rare.md", `a-log-entry-has-two-values a-node-has-given-up-its-tree
		acknowledged-writes-are-missing nodes-crash-at-a-change raise-the-revisions the-trees-differ`)
	moveSections("security.md", "maintenance.md", "refresh-a-client-file rotate-the-secrets-and-the-ca")
	moveSections("sessions.md", "lock-reference.md", "end-a-session")
	return moved
}
