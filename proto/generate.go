package proto

import "google.golang.org/protobuf/reflect/protoreflect"

// All packages of a program share protobuf's registry, and two files with one name cause a panic. So the
// files are registered below "doozer/".
//
//go:generate protoc --plugin=protoc-gen-go=../bin/protoc-gen-go --plugin=protoc-gen-go-vtproto=../bin/protoc-gen-go-vtproto --go_out=. --go_opt=module=github.com/ha/doozer/proto --go-vtproto_out=. --go-vtproto_opt=module=github.com/ha/doozer/proto,features=marshal+size --proto_path=doozer=. doozer/client.proto doozer/peer.proto

// The descriptors of the .proto files, under the names that released programs use.
var (
	File_client_proto protoreflect.FileDescriptor
	File_peer_proto   protoreflect.FileDescriptor
)

func init() {
	file_doozer_client_proto_init()
	File_client_proto = File_doozer_client_proto
	file_doozer_peer_proto_init()
	File_peer_proto = File_doozer_peer_proto
}
