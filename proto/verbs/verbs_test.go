package verbs

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

func TestEachVerbIsInTheTable(t *testing.T) {
	for number, name := range proto.Request_Verb_name {
		assert.T(t, Protocol().Info(proto.Request_Verb(number)).Does != Unknown, name,
			"has no row in the table of verbs")
	}
	rows := 0
	for verb := range Protocol().All() {
		assert.T(t, proto.Request_Verb_name[int32(verb)] != "", verb)
		rows++
	}
	assert.Equal(t, len(proto.Request_Verb_name), rows)
	assert.Equal(t, "", proto.Request_Verb_name[int32(Unassigned)])
}

func TestVerbWithoutARow(t *testing.T) {
	for _, verb := range []proto.Request_Verb{Unassigned, -1, Limit, 1<<31 - 1} {
		assert.Equal(t, Info{Access: WriteAccess}, Protocol().Info(verb))
	}
}

// Writes need the right to write, and only those whose repetition has no effect may be sent twice. So does the
// report of a journal, which makes writes durable. The handler of DRAIN checks that
// right itself, because a dry run does not need it.
func TestWritesAreGuarded(t *testing.T) {
	for verb, info := range Protocol().All() {
		isGuarded := info.Does == Writes || verb == proto.Request_SAVED
		assert.Equal(t, isGuarded && verb != proto.Request_DRAIN, info.Access == WriteAccess, verb)
		if info.Does == Writes {
			assert.Equal(t, verb == proto.Request_NOP || verb == proto.Request_REGISTER, info.Repeatable, verb)
		}
	}
}

func TestWith(t *testing.T) {
	info := Info{Access: ReadAccess, Does: Reads, Revision: true}
	assert.Equal(t, info, Protocol().With(Unassigned, info).Info(Unassigned))
	assert.Equal(t, Unknown, Protocol().Info(Unassigned).Does)
}
