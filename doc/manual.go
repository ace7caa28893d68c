// Package doc holds the pages of the manual, for "doozer help". So a person has the steps for an
// outage wherever doozer is: also in an image, without a network, and while no node runs.
package doc

import "embed"

// Pages has the pages in Markdown, by their paths in this folder.
//
//go:embed *.md commands/*.md examples/README.md
var Pages embed.FS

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
