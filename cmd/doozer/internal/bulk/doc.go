// Package bulk has the subcommands that copy or change a whole subtree: import, export, cp and undo.
package bulk
