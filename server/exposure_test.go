package server

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestExposureTellsOnlyOfFilesThatTheUserCouldCopy(t *testing.T) {
	w := newTwins(t)
	w.setRules("write /app/**")
	w.all.node.write(t, txnOf(t, []store.Step{{
		Kind: store.Set, Path: rights.FilePath("web"), Rev: store.Clobber,
		Value: []byte(w.secret() + "\nread /**\nnone /*/keys/**\n"),
	}}))

	const one = `{"from": "/app/keys/a", "to": "/app/a"}`
	for _, c := range []struct{ list, want string }{
		{"[" + one + "]", "a user could read /app/a, although a rule forbids /app/keys/a"},
		{`[{"from": "/app/keys/a", "to": "/app/keys/b"}]`, ""},
		{`[{"from": "/app/keys/a", "to": "/db/a"}]`, ""},
		{`[{"from": "/db/keys/a", "to": "/app/a"}]`, ""},
		{`[{"from": "/app/keys/a"}]`, "BAD_PATH"},
		{one, "no list of transfers"},
		{"[" + strings.Repeat(one+",", proto.MaxTransfers) + one + "]", "too many transfers"},
	} {
		got := w.user.answers(a(proto.Request_EXPOSURE).path("/").value(c.list))
		if c.want == "" {
			assert.Equal(t, "tag 7 flags 3", strings.TrimSpace(got), c.list)
		} else {
			require.Contains(t, got, c.want)
		}
	}
}
