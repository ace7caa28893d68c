// Package doc holds the pages of the manual, for "doozer help". So a person has the steps for an
// outage wherever doozer is: also in an image, without a network, and while no node runs.
package doc

import "embed"

// Pages has the pages in Markdown, by their paths in this folder.
//
//go:embed *.md commands/*.md examples/README.md
var Pages embed.FS
