// Package origin says when a client has asked for a change, and which client. The store keeps the origin
// with each change, as one or more fields: see store.Step. A transaction can also have a reason: the
// user's explanation, like a commit message. RevAt finds the revision that the tree had at a time.
//
// # A new field of an event
//
// A fact that is noted when a change is made belongs here. The store, journals, snapshots and the TCP
// protocol carry the fields of a change as bytes, so they need no edit, and a node that does not know the
// new field keeps it.
//
//  1. Add it to Origin, with a new number below, and to AppendFields and Of. All fields of a change must
//     fit into store.MaxFields, which the longest note, name and tag nearly fill.
//  2. Set it in Clock.Now. Its callers, and those of Add, have the request. A node's own writes use
//     AddTime. peer/internal/bootstrap and peer/internal/membership build an Origin themselves.
//  3. Add it to JSON and ToJSON. HTTP and `doozer watch -o json` print that. The web UI receives it, and
//     shows the fields that web/static/filehistory.js names. `doozer-backup log` has a form of its own,
//     in printChange (cmd/doozer-backup/inspect.go), and so has a walk with values, in appendWholeFile
//     (web/walk_values.go).
//  4. Add it to client.Event: in newEventFrom (client/watch.go), and in setEvent (client/view.go), which
//     needs Of for it. The clients for Python and TypeScript keep only path, value and revision, in
//     their type Change.
//  5. Describe it in doc/proto.md, doc/reference.md, doc/http.md and web/static/openapi.json.
//
// A fact that the store derives begins at store.Event instead, and each layer has to pass it on. Writes
// is such a field. Follow it through store, journal, the journal's writer, the snapshots in peer, proto,
// server and client. Run `make proto` after a change of a .proto file.
package origin

import (
	"net/netip"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ha/doozer/internal/sys/fields"
	"github.com/ha/doozer/store"
)

// Origin is the time and the author of a change. Changes by nodes have no author. Those that the
// store itself makes, such as of /ctl/err, have no time either. Changes from before the tree had
// format 1 have no origin.
type Origin struct {
	Time   time.Time // the cluster's time when a node took the request, to the millisecond
	Author string    // "user@address", or only the client's address
}

// The numbers of the fields of a change: see store.Step. Never use one again for something else.
const (
	fieldTime   = 1 // milliseconds since the beginning of 2026, to take few bytes
	fieldAuthor = 2 // the author, or the part before the address
	fieldNote   = 3 // the note of the client: see client.Txn.SetWithNote
	fieldAddr   = 4 // the IP address of the author, in 4 or 16 bytes to keep the history small
	fieldTag    = 5 // identifies the command that made the change: see undo.Mark
	fieldReason = 6 // the transaction's reason, in one change only: see AddReason
)

const epoch = 1_767_225_600_000 // the beginning of 2026, in milliseconds since 1970

// Earliest is the earliest time that a change can record, in nanoseconds since 1970. Earlier times are
// omitted.
const Earliest = epoch * int64(time.Millisecond)

// AppendFields appends the fields of a change for store.Step. A time before 2026 is left out.
func (o *Origin) AppendFields(b []byte) []byte {
	if since := o.Time.UnixMilli() - epoch; since > 0 {
		b = protowire.AppendTag(b, fieldTime, protowire.VarintType)
		b = protowire.AppendVarint(b, uint64(since))
	}

	name, addr := cutAddr(o.Author)
	if name != "" {
		b = protowire.AppendTag(b, fieldAuthor, protowire.BytesType)
		b = protowire.AppendString(b, name)
	}
	if addr.IsValid() {
		ip := addr.As16() // an IPv4 address is in the last 4 bytes
		b = protowire.AppendTag(b, fieldAddr, protowire.BytesType)
		b = protowire.AppendBytes(b, ip[len(ip)-addr.BitLen()/8:])
	}
	return b
}

// AddTo notes the origin in all changes among the steps of a transaction.
func (o *Origin) AddTo(steps []store.Step) {
	fields := o.AppendFields(nil)
	for i := range steps {
		if !steps[i].Kind.IsCheck() {
			steps[i].Fields = fields
		}
	}
}

// Clock tells the date and the time. nil is the clock of the machine.
type Clock func() time.Time

// Time returns the present time.
func (c Clock) Time() time.Time {
	if c == nil {
		return time.Now()
	}
	return c()
}

// Now returns an Origin with the current time and the given author. It returns false while the tree has
// mutation format 0, in which changes have no metadata.
func (c Clock) Now(v store.View, author string) (o Origin, ok bool) {
	if v.Format() == 0 {
		return Origin{}, false
	}
	return Origin{Time: c.Time(), Author: author}, true
}

// Add records the origin that Now returns in all changes among steps. It does nothing while the tree has
// format 0.
func (c Clock) Add(v store.View, author string, steps []store.Step) {
	if now, ok := c.Now(v, author); ok {
		now.AddTo(steps)
	}
}

// AddTime is like Add, but records no author. It is for changes that a node itself is about to write.
func (c Clock) AddTime(v store.View, steps []store.Step) { c.Add(v, "", steps) }

// Client returns the two parts of the author. Either may be empty.
func (o Origin) Client() (user, host string) {
	at := strings.LastIndexByte(o.Author, '@')
	_, err := netip.ParseAddr(o.Author[at+1:])
	if err != nil {
		return o.Author, ""
	}
	return o.Author[:max(at, 0)], o.Author[at+1:]
}

// cutAddr splits an author into the name of the user and the address. If the part after the name is not
// a plain IP address, the whole author is the name.
func cutAddr(author string) (name string, addr netip.Addr) {
	at := strings.LastIndexByte(author, '@')
	addr, err := netip.ParseAddr(author[at+1:])
	if err != nil || addr.Zone() != "" || addr.Is4In6() {
		return author, netip.Addr{}
	}
	return author[:max(at, 0)], addr
}

// AppendNote appends the note of a client to the fields of a change.
func AppendNote(b, note []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, fieldNote, protowire.BytesType), note)
}

// Note returns the note in the fields of a change, or nil.
func Note(change []byte) []byte { return bytesOf(change, fieldNote) }

// MaxTag is the maximum length of a command's tag, in bytes. Such a tag fits into store.MaxFields
// together with the longest note and user name.
const MaxTag = 20

// AppendTag appends the tag of a command to the fields of a change.
func AppendTag(b, tag []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, fieldTag, protowire.BytesType), tag)
}

// Tag returns the tag in the fields of a change, or nil.
func Tag(change []byte) []byte { return bytesOf(change, fieldTag) }

// bytesOf returns a field of a change, or nil.
func bytesOf(change []byte, number uint64) []byte {
	for r := fields.Read(change); r.Next(); {
		if r.Number == number {
			return r.Bytes()
		}
	}
	return nil
}

// Of returns the origin that the fields of a change contain. It ignores unknown fields.
func Of(change []byte) (o Origin) {
	r := fields.Read(change)
	for r.Next() {
		switch r.Number {
		case fieldTime:
			o.Time = time.UnixMilli(epoch + int64(r.Varint())).UTC()
		case fieldAuthor:
			o.Author = string(r.Bytes())
		case fieldAddr:
			if addr, ok := netip.AddrFromSlice(r.Bytes()); ok && o.Author == "" {
				o.Author = addr.String()
			} else if ok {
				o.Author += "@" + addr.String()
			}
		}
	}
	return o
}

// JSON is an origin as all programs print it, as a part of an object. Changes without an origin
// have neither field.
type JSON struct {
	Time *time.Time `json:"time,omitempty"`
	By   string     `json:"by,omitempty"`
}

// ToJSON returns the origin that the fields of a change contain. The result is empty if the change has
// no time.
func ToJSON(change []byte) JSON {
	from := Of(change)
	if from.Time.IsZero() {
		return JSON{}
	}
	return JSON{&from.Time, from.Author}
}

// UserOrAddr returns the user of an author, or the address if it has none. An overloaded node uses the
// result as the key for fair queuing.
func UserOrAddr(author string) string {
	if at := strings.LastIndexByte(author, '@'); at >= 0 {
		return author[:at]
	}
	return author
}
