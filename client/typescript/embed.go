// Package typescript holds the page of the TypeScript client, for "doozer help". Go can embed a file
// only from within its directory.
package typescript

import _ "embed"

// README is the page, in Markdown.
//
//go:embed README.md
var README string
