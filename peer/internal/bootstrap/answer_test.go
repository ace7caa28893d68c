package bootstrap

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/access"
)

func TestMayLearnReason(t *testing.T) {
	guarded, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	for _, c := range []struct {
		secrets *access.Secrets
		verb    proto.Request_Verb
		value   string
		want    bool
	}{
		{guarded, proto.Request_ACCESS, "ro", true},
		{guarded, proto.Request_ACCESS, "rw", true},
		{guarded, proto.Request_ACCESS, "wrong", false},
		{guarded, proto.Request_ACCESS, "", false},
		{guarded, proto.Request_STATUS, "", false},
		{access.Open(), proto.Request_STATUS, "", true},
		{access.Open(), proto.Request_GET, "", false}, // other nodes compare this refusal's text
	} {
		got := mayLearnReason(c.secrets, &proto.Request{Verb: &c.verb, Value: []byte(c.value)})
		assert.Equal(t, c.want, got, c.verb, c.value)
	}
}
