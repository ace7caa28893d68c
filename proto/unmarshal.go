package proto

import "google.golang.org/protobuf/proto"

// UnmarshalVT is for rare messages, such as those of a handshake. Call and Answer decode most requests
// and responses, without allocations.

// merge adds the fields in b to a message. It takes messages that lack required fields, as old
// clients send them.
func merge(m proto.Message, b []byte) error {
	return proto.UnmarshalOptions{Merge: true, AllowPartial: true}.Unmarshal(b, m)
}

// UnmarshalVT adds the fields in b to m.
func (m *Page) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *Request) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *Response) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *Step) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *File) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *Frame) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *Hello) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *Learned) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *Membership) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *Msg) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *Offer) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *SnapshotChunk) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *TreeState) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *WatchersQuery) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *Watchers) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *MirrorReport) UnmarshalVT(b []byte) error { return merge(m, b) }

// UnmarshalVT adds the fields in b to m.
func (m *WatchersCall) UnmarshalVT(b []byte) error { return merge(m, b) }
