package services

import "github.com/ha/doozer/proto"

// FieldsOf reads a file as the registration of a server, for the clients that ask for that. fields are the
// file's store.File.Fields.
func FieldsOf(value, fields []byte) *proto.Instance {
	in, err := ParseInstance(value)
	if err != nil {
		return &proto.Instance{Unusable: new(err.Error())}
	}
	meta, _ := ParseMeta(value) // the instance stays usable, and Record.Status has the error
	var warning *bool
	if HasWarning(fields) {
		warning = new(true)
	}
	return &proto.Instance{
		Address: new(in.String()), Host: new(in.host()), Port: new(int32(in.Port)), Tags: in.Tags,
		Meta: meta, Warning: warning,
		Priority: new(int32(in.Priority)), Weight: new(int32(in.Weight)), Rank: new(int32(in.Rank())),
		// If an active instance has weight 0, all have, and they get equal shares.
		Share: new(int32(max(in.Weight, 1))),
	}
}
