// Package files has the subcommands that read, write, list and watch files, such as get, put, ls,
// txn and watch.
package files
