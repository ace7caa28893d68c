// Package bulk has the subcommands that compare, copy or change a whole subtree: import, export, diff,
// cp, mv and undo.
package bulk
