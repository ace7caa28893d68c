// Package coordination has the subcommands for sessions, locks, elections and services, and those
// that keep a program supplied with its configuration: exec and template.
package coordination
