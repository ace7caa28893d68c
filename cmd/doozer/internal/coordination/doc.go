// Package coordination has the subcommands for sessions, locks, elections and services, and those that
// keep a program supplied with its configuration: exec and template.
//
// A service instance is "listed" while its file exists at the registered path, where callers find it.
// Its "server" is the process that has registered it. A "mark" is a drain mark: a file below
// /ctl/drained that tells the server to unlist the instance. A file's "link" is its entry in ctl.Links,
// which holds the file's session or TTL. A "saved copy" is the local file of -saved, from which exec and
// template can start during an outage.
package coordination
