package proto

// All packages of a program share protobuf's registry, and two files with one name cause a panic. So the
// files are registered below "doozer/".
//
//go:generate protoc --plugin=protoc-gen-go=../bin/protoc-gen-go --plugin=protoc-gen-go-vtproto=../bin/protoc-gen-go-vtproto --go_out=. --go_opt=module=github.com/ha/doozer/proto --go-vtproto_out=. --go-vtproto_opt=module=github.com/ha/doozer/proto,features=marshal+size --proto_path=doozer=. doozer/client.proto doozer/peer.proto doozer/watchers.proto
