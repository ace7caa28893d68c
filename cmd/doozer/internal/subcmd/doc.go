// Package subcmd has what the subcommands of doozer share. A [Verb] describes a subcommand, and an
// [Invocation] is one run of it, with its flags, connection, input and output. exit.go turns errors
// into exit statuses.
//
// The subcommands are in the packages files, bulk, coordination and admin, which do not import each
// other. Code and flags that only one of them uses belong there.
package subcmd
