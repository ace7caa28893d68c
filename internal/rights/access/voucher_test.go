package access

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
)

func TestVoucher(t *testing.T) {
	secrets := func(rw, old string) *Secrets {
		s, err := Config{RW: rw, OldRW: old, RO: "for reads"}.New()
		assert.Equal(t, nil, err)
		return s
	}
	before, during, after := secrets("old", ""), secrets("new", "old"), secrets("new", "")
	reader, err := New("for reads", "")
	assert.Equal(t, nil, err)
	users := usersOf(t, "write /app/**\n")

	for name, c := range map[string]struct {
		node    *Secrets
		voucher string
		want    bool
	}{
		"same secret":             {before, before.Voucher("deploy"), true},
		"gateway begins rotation": {before, during.Voucher("deploy"), true},
		"node begins rotation":    {during, before.Voucher("deploy"), true},
		"gateway ends rotation":   {during, after.Voucher("deploy"), true},
		"node ends rotation":      {after, during.Voucher("deploy"), true},
		"removed secret":          {after, before.Voucher("deploy"), false},
		"secret for reads":        {before, reader.Voucher("deploy"), false},
		"no proof":                {before, Open().Voucher("deploy"), false},
		"open node":               {Open(), Open().Voucher("deploy"), false},
		"unknown user":            {before, before.Voucher("other"), false},
		"proof for another user":  {before, strings.Replace(before.Voucher("other"), "other", "deploy", 1), false},
	} {
		who, ok := c.node.Identify(users, []byte(c.voucher))
		assert.Equal(t, c.want, ok, name)
		inside, _ := who.User().May(rights.Write, "/app/a")
		outside, _ := who.User().May(rights.Read, "/other")
		assert.T(t, inside == c.want && !outside, name)
	}
}
