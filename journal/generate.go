package journal

import "google.golang.org/protobuf/reflect/protoreflect"

// All packages of a program share protobuf's registry, and two files with one name cause a panic. So the
// file is registered below "doozer/".
//
//go:generate protoc --plugin=protoc-gen-go=../bin/protoc-gen-go --plugin=protoc-gen-go-vtproto=../bin/protoc-gen-go-vtproto --go_out=. --go_opt=module=github.com/ha/doozer/journal --go-vtproto_out=. --go-vtproto_opt=module=github.com/ha/doozer/journal,features=marshal+unmarshal+size --proto_path=doozer=. doozer/journal.proto

// File_journal_proto is File_doozer_journal_proto, under the name that released programs use.
var File_journal_proto protoreflect.FileDescriptor

func init() {
	file_doozer_journal_proto_init()
	File_journal_proto = File_doozer_journal_proto
}
