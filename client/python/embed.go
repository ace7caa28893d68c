// Package python holds the page of the Python client, for "doozer help". Go can embed a file only from
// within its directory.
package python

import _ "embed"

// README is the page, in Markdown.
//
//go:embed README.md
var README string
