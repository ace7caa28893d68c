// Package doc holds the pages of the manual, for "doozer help". So a person has the steps for an
// outage wherever doozer is: also in an image, without a network, and while no node runs.
package doc

import (
	"embed"

	"github.com/ha/doozer/client/python"
	"github.com/ha/doozer/client/typescript"
)

// Pages has the pages in Markdown, by their paths in this folder.
//
//go:embed *.md commands/*.md examples/README.md
var Pages embed.FS

// changelog has the releases of CHANGELOG.md. "make version" copies them, because Go cannot embed a
// file of the folder above.
//
//go:embed changelog.txt
var changelog string

// Outside returns the texts of the pages outside this folder, by their paths in the repository.
func Outside() map[string]string {
	return map[string]string{
		"CHANGELOG.md":                changelog,
		"client/python/README.md":     python.README,
		"client/typescript/README.md": typescript.README,
	}
}

// Moved maps each page of an earlier release that is now a section to its place in Pages. Older
// programs and operators' notes still name these pages.
func Moved() map[string]string {
	return map[string]string{
		"diskless.md":     "durability.md#diskless-clusters",
		"drills.md":       "try.md#drills",
		"etcd-checker.md": "hacking.md#etcds-checker",
		"etcd-move.md":    "moving.md#from-etcd",
		"fast-mode.md":    "durability.md#fast-mode",
	}
}
