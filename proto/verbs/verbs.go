// Package verbs is the table of the protocol's verbs: what access each one needs, what it does, whether
// its responses carry a revision, and whether a client may send it twice. The server, the client, access
// control and the metrics all use this table.
//
// A verb without a row is safe: the server refuses it, and the client never sends it twice.
//
// # To add a verb
//
//  1. proto/client.proto: the next free number below ACCESS, and the next free numbers for new fields.
//     Never use the number of a field again for something else. `make proto` generates the code. If the
//     server reads a new field, add it to proto/call.go, too.
//  2. A row in the table of this package.
//  3. server/verbs.go: an entry in handlers and a short method. It returns an error, or calls c.finish
//     to answer at once, c.propose for a write, c.serveRead for a read, or c.startStream for a request
//     that can last.
//  4. Only if the existing mutations cannot express a write: a new kind of mutation. See
//     store/format.go.
//  5. client/verbs.go: a method.
//  6. cmd/doozer: a subcommand. Its verbs.go has the steps.
//  7. Tests for each of these, a generator in internal/test/extremes/tcp.go, its rules in doc/proto.md,
//     and a line in the changelog.
//
// Some verbs need more:
//
//   - An HTTP route, if scripts or the web UI need the verb and no route does the same: web/routes.go,
//     web/static/openapi.json and doc/http.md. Verbs about a connection or session have none.
//   - A step of a transaction, if the verb writes or checks one file and is useful together with other
//     writes: Step in proto/client.proto, server/write.go, store/txn.go, client/txn.go; for HTTP and
//     `doozer txn` also internal/text/strictjson, cmd/doozer/internal/files/txn.go, and Step in
//     web/static/openapi.json and in the clients for Python and TypeScript.
//   - The simulator and chaos, if there is a new kind of mutation: consensus/sim/mutation.go,
//     consensus/sim/model.go and internal/test/kit/consistency/send.go.
package verbs

import (
	"iter"

	"github.com/ha/doozer/proto"
)

// Limit is greater than the number of every verb.
const Limit = 128

// Unassigned is the number that no verb of the protocol will ever have. Tests use it for a verb
// that a program does not know.
const Unassigned proto.Request_Verb = Limit - 1

// Info is a row of the table.
type Info struct {
	Access     Access
	Does       Kind
	Revision   bool // successful responses carry a revision
	Repeatable bool // a second request does no harm, so the client may send it again after a lost connection
}

// Access is what a client must be allowed to do before it may use a verb. A higher level includes
// the lower ones.
type Access uint8

// The levels of access.
const (
	NoAccess Access = iota
	ReadAccess
	WriteAccess
)

// Kind is what a verb does.
type Kind uint8

// The kinds of verbs.
const (
	Unknown Kind = iota // the verb has no row
	Reads               // reads the tree once
	Follows             // waits for changes from a revision on
	Writes              // proposes a mutation
	Manages             // concerns the connection or the node
	Peers               // opens a connection between nodes; clients do not use it
)

var protocol = Table{[Limit]Info{
	proto.Request_GET:    {Access: ReadAccess, Does: Reads, Revision: true, Repeatable: true},
	proto.Request_STAT:   {Access: ReadAccess, Does: Reads, Revision: true, Repeatable: true},
	proto.Request_GETDIR: {Access: ReadAccess, Does: Reads, Repeatable: true},
	proto.Request_WALK:   {Access: ReadAccess, Does: Reads, Revision: true, Repeatable: true},
	proto.Request_LIST:   {Access: ReadAccess, Does: Reads, Revision: true, Repeatable: true},
	proto.Request_REV:    {Access: NoAccess, Does: Reads, Revision: true, Repeatable: true},

	proto.Request_WAIT:   {Access: ReadAccess, Does: Follows, Revision: true, Repeatable: true},
	proto.Request_WATCH:  {Access: ReadAccess, Does: Follows, Revision: true, Repeatable: true},
	proto.Request_FOLLOW: {Access: ReadAccess, Does: Follows, Revision: true, Repeatable: true},

	proto.Request_SET:     {Access: WriteAccess, Does: Writes, Revision: true},
	proto.Request_DEL:     {Access: WriteAccess, Does: Writes},
	proto.Request_TXN:     {Access: WriteAccess, Does: Writes, Revision: true},
	proto.Request_COMMIT:  {Access: WriteAccess, Does: Writes, Revision: true},
	proto.Request_ESET:    {Access: WriteAccess, Does: Writes, Revision: true},
	proto.Request_CHECKIN: {Access: WriteAccess, Does: Writes}, // the client repeats it only to renew a session
	proto.Request_NOP:     {Access: WriteAccess, Does: Writes, Repeatable: true},

	proto.Request_REGISTER: {Access: WriteAccess, Does: Writes, Revision: true, Repeatable: true},
	proto.Request_DRAIN:    {Access: ReadAccess, Does: Writes, Revision: true}, // only a dry run needs no more access

	proto.Request_ACCESS:   {Access: NoAccess, Does: Manages, Repeatable: true},
	proto.Request_CANCEL:   {Access: NoAccess, Does: Manages, Repeatable: true},
	proto.Request_SELF:     {Access: NoAccess, Does: Manages, Repeatable: true},
	proto.Request_STATUS:   {Access: ReadAccess, Does: Manages, Repeatable: true},
	proto.Request_LOG:      {Access: ReadAccess, Does: Manages, Repeatable: true},
	proto.Request_EXPOSURE: {Access: ReadAccess, Does: Manages, Repeatable: true},
	proto.Request_PROGRESS: {Access: ReadAccess, Does: Manages, Revision: true, Repeatable: true},
	proto.Request_CLIENTS:  {Access: ReadAccess, Does: Manages, Repeatable: true}, // only administrators and monitors
	proto.Request_RULES:    {Access: ReadAccess, Does: Manages, Repeatable: true},
	proto.Request_WATCHERS: {Access: ReadAccess, Does: Manages, Repeatable: true},
	proto.Request_REPORT:   {Access: ReadAccess, Does: Manages, Repeatable: true},
	proto.Request_SAVED:    {Access: WriteAccess, Does: Manages, Repeatable: true},

	proto.Request_PEER: {Access: NoAccess, Does: Peers}, // nodes prove that they know the secret: see access.Proof
}}

// Table holds the properties of verbs. It does not change.
type Table struct{ rows [Limit]Info }

// Protocol returns the table of the protocol's verbs.
func Protocol() *Table { return &protocol }

// Info returns the row of a verb. A verb without a row has the kind Unknown, and needs WriteAccess.
func (t *Table) Info(verb proto.Request_Verb) Info {
	if uint32(verb) < Limit && t.rows[verb].Does != Unknown {
		return t.rows[verb]
	}
	return Info{Access: WriteAccess}
}

// All returns all verbs that have a row.
func (t *Table) All() iter.Seq2[proto.Request_Verb, Info] {
	return func(yield func(proto.Request_Verb, Info) bool) {
		for number, info := range t.rows {
			if info.Does != Unknown && !yield(proto.Request_Verb(number), info) {
				return
			}
		}
	}
}

// With returns a copy of the table with the row of a verb added or replaced. Tests add verbs with
// it.
func (t *Table) With(verb proto.Request_Verb, info Info) *Table {
	extended := *t
	extended.rows[verb] = info
	return &extended
}
