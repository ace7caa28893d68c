package origin

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"google.golang.org/protobuf/encoding/protowire"
)

func TestOrigin(t *testing.T) {
	at := time.Date(2030, 5, 6, 7, 8, 9, int(10*time.Millisecond), time.UTC)
	for _, o := range []Origin{
		{},
		{Time: at},
		{Author: "10.0.3.7"},
		{Time: at, Author: "10.0.3.7"},
		{Time: at, Author: "deploy@10.0.3.7"},
		{Author: "deploy@"},
		{Author: "a@b"},
		{Author: "@"},
		{Author: "deploy"},
		{Author: "deploy@fe80::1"},
		{Author: "fe80::1%eth0"},
		{Author: "::ffff:10.0.0.1"},
		{Author: "2001:db8::7"},
	} {
		b := o.AppendFields(nil)
		assert.Equal(t, o, Of(b))
		assert.T(t, len(b) <= 26, len(b))
		b = protowire.AppendVarint(protowire.AppendTag(b, 99, protowire.VarintType), 5) // of a later release
		assert.Equal(t, o, Of(b))
	}
	assert.Equal(t, Origin{}, Of([]byte{0xff}))
	old := Origin{Time: time.Unix(0, 0)}
	assert.Equal(t, 0, len(old.AppendFields(nil)))
}
