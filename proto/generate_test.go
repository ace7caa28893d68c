package proto_test

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/proto"
)

// A program panics before main if one of its own files has the name of one of ours.
func TestFilesHaveOwnNamesInRegistry(t *testing.T) {
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		assert.T(t, strings.HasPrefix(f.Path(), "doozer/") || strings.HasPrefix(f.Path(), "google/"), f.Path())
		return true
	})
	assert.Equal(t, "doozer/client.proto", proto.File_doozer_client_proto.Path())
	assert.Equal(t, "doozer/peer.proto", proto.File_doozer_peer_proto.Path())
	assert.Equal(t, "doozer/journal.proto", journal.File_doozer_journal_proto.Path())
}
