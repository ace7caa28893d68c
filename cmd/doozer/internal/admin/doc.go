// Package admin has the subcommands for operators, such as status, members, user, log and bench.
package admin
