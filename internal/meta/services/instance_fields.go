package services

import "github.com/ha/doozer/proto"

// FieldsOf reads the value of a file as the registration of a server, for the clients that ask for that.
func FieldsOf(value []byte) *proto.Instance {
	in, err := ParseInstance(value)
	if err != nil {
		return &proto.Instance{Unusable: new(err.Error())}
	}
	host := in.Name
	if in.Addr.IsValid() {
		host = in.Addr.String()
	}
	return &proto.Instance{
		Address: new(in.String()), Host: &host, Port: new(int32(in.Port)), Tags: in.Tags,
		Priority: new(int32(in.Priority)), Weight: new(int32(in.Weight)), Rank: new(int32(in.Rank())),
		// If an active instance has weight 0, all have, and they get equal shares.
		Share: new(int32(max(in.Weight, 1))),
	}
}
