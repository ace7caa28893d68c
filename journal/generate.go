package journal

// All packages of a program share protobuf's registry, and two files with one name cause a panic. So the
// file is registered below "doozer/".
//
//go:generate protoc --plugin=protoc-gen-go=../bin/protoc-gen-go --plugin=protoc-gen-go-vtproto=../bin/protoc-gen-go-vtproto --go_out=. --go_opt=module=github.com/ha/doozer/journal --go-vtproto_out=. --go-vtproto_opt=module=github.com/ha/doozer/journal,features=marshal+unmarshal+size --proto_path=doozer=. doozer/journal.proto
