package proto

import (
	"fmt"

	"github.com/ha/doozer/internal/sys/fields"
)

// Answer is a Response with plain fields instead of pointers, as Call is for a Request. Decoding one
// allocates nothing. Its byte slices are parts of the decoded frame. They are nil for missing fields.
type Answer struct {
	Tag      int32
	Flags    int32
	Len      int32
	Rev      int64
	Path     []byte
	Value    []byte
	Origin   []byte
	Created  int64
	Writes   int64
	At       int64
	Previous []byte // the file before the change, as an encoded Response
	Changed  int64
	Lifetime int64 // the file's TTL, in milliseconds
	TimeLeft int64
	Instance []byte // the value's fields as a server's registration, as an encoded Instance
	Sick     bool
	Failed   bool // the response has an ErrCode
	ErrCode  Response_Err
	Detail   []byte // the error's text for people
	Reason   []byte // the error's Reason, if its code has several

	Stamp    []byte
	Recorded bool
	SpreadMs int32
	Crowded  bool
}

// Decode decodes the Response in frame. It accepts the same messages as Response.UnmarshalVT,
// except field numbers beyond the wire format.
func (a *Answer) Decode(frame []byte) error {
	*a = Answer{}
	r := fields.Read(frame)
	for r.Next() {
		switch r.Number {
		case 1:
			a.Tag = int32(r.Varint())
		case 2:
			a.Flags = int32(r.Varint())
		case 3:
			a.Rev = int64(r.Varint())
		case 5:
			a.Path = r.Bytes()
		case 6:
			a.Value = r.Bytes()
		case 8:
			a.Len = int32(r.Varint())
		case 16:
			a.Origin = r.Bytes()
		case 17:
			a.Created = int64(r.Varint())
		case 18:
			a.Writes = int64(r.Varint())
		case 19:
			a.At = int64(r.Varint())
		case 25:
			a.Previous = r.Bytes()
		case 26:
			a.Changed = int64(r.Varint())
		case 30:
			a.Lifetime = int64(r.Varint())
		case 31:
			a.TimeLeft = int64(r.Varint())
		case 32:
			a.Sick = r.Varint() != 0
		case 33:
			a.Stamp = r.Bytes()
		case 34:
			a.Recorded = r.Varint() != 0
		case 35:
			a.SpreadMs = int32(r.Varint())
		case 36:
			a.Crowded = r.Varint() != 0
		case 37:
			a.Instance = r.Bytes()
		case 100:
			a.Failed, a.ErrCode = true, Response_Err(r.Varint())
		case 101:
			a.Detail = r.Bytes()
		case 102:
			a.Reason = r.Bytes()
		}
	}

	if err := r.Err(); err != nil {
		return fmt.Errorf("response: %w", err)
	}
	return nil
}

// DecodeInstance decodes Answer.Instance. A malformed message gives an unusable instance.
func DecodeInstance(encoded []byte) *Instance {
	in := new(struct { // one allocation for the message and the values of its fields
		Instance
		address, host                       string
		port, priority, weight, rank, share int32
	})
	r := fields.Read(encoded)
	for r.Next() {
		switch r.Number {
		case 1:
			in.Address, in.address = &in.address, string(r.Bytes())
		case 2:
			in.Host, in.host = &in.host, string(r.Bytes())
		case 3:
			in.Port, in.port = &in.port, int32(r.Varint())
		case 4:
			in.Priority, in.priority = &in.priority, int32(r.Varint())
		case 5:
			in.Weight, in.weight = &in.weight, int32(r.Varint())
		case 6:
			in.Tags = append(in.Tags, string(r.Bytes()))
		case 7:
			in.Rank, in.rank = &in.rank, int32(r.Varint())
		case 8:
			in.Share, in.share = &in.share, int32(r.Varint())
		case 9:
			in.Unusable = new(string(r.Bytes()))
		case 10:
			if err := in.decodeMetaEntry(r.Bytes()); err != nil {
				return malformedInstance(err)
			}
		case 11:
			in.Warning = new(r.Varint() != 0)
		}
	}
	if err := r.Err(); err != nil {
		return malformedInstance(err)
	}
	return &in.Instance
}

// decodeMetaEntry adds an encoded entry to the map Meta.
func (x *Instance) decodeMetaEntry(entry []byte) error {
	var key, value string
	r := fields.Read(entry)
	for r.Next() {
		switch r.Number {
		case 1:
			key = string(r.Bytes())
		case 2:
			value = string(r.Bytes())
		}
	}
	if x.Meta == nil {
		x.Meta = make(map[string]string)
	}
	x.Meta[key] = value
	return r.Err()
}

func malformedInstance(why error) *Instance {
	return &Instance{Unusable: new(fmt.Sprint("the node's response is malformed: ", why))}
}
