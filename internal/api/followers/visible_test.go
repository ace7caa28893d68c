package followers

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
)

func TestUserSeesTheFollowersOfWhatItMayWrite(t *testing.T) {
	w := newWorld(t)
	for _, path := range []string{"/c/shop/app.json", "/c/shop/secret/key", "/c/pay/app.json", "/c/top.json", "/c/top.yaml"} {
		w.set(path, "")
	}
	const denied, hidden, row, message = "denied", "hidden", "row", "message"
	for _, c := range []struct{ rules, path, glob, want string }{
		{"write /c/**", "/c/shop", "/c/shop/**", message},
		{"read /**", "/c/shop", "/c/shop/**", denied},
		{"write /c/shop/**", "/c/pay", "/c/**", denied},
		{"write /c/shop/**", "/c/top.json", "/c/**", denied},
		{"write /c/shop/**", "/c/shop", "/c/**", row},
		{"write /c/shop/**", "/c/shop/deleted", "/c/shop", message},
		{"write /c/shop/**", "/c", "/c/shop/*", message},
		{"write /c/shop/**", "/", "/c/*/app.json", row},
		{"write /c/shop/**", "/c", "/c/pay/**", hidden},
		{"write /c/shop/**", "/c", "/c/pay", hidden},
		{"write /c/shop/**", "/c", "/c/*.json", hidden},
		{"read /c/**,write /c/shop/**", "/c", "/c/pay/app.json", hidden},
		{"read /c/**,write /c/shop/**", "/c/shop", "/c/**", message},
		{"write /c/*.yaml", "/c", "/c/*.json", hidden},
		{"write /c/*.json", "/c", "/c/*.json", message},
		{"write /c/top.json", "/c/top.json", "/c/top.json", message},
		{"write /c/top.json", "/c/top.json", "/c/*.json", row},
		{"write /c/**,none /c/shop/secret", "/c/shop", "/c/shop", row},
		{"write /c/**,none /c/shop/secret", "/c/shop", "/c/shop/**", row},
		{"write /c/**,none /c/shop/secret", "/c/shop", "/c/shop/secret/*", hidden},
		{"write /c/**,none /c/shop/secret/**", "/c/shop", "/c/shop/*.json", message},
		{"write /c/**,none /*/*/secret/**", "/c/shop", "/c/shop/**", row},
	} {
		secret, err := rights.NewSecret("1", "a secret of twenty characters")
		assert.Equal(t, nil, err)
		u, err := rights.Parse("u", []byte(secret.String()+"\n"+strings.ReplaceAll(c.rules, ",", "\n")))
		assert.Equal(t, nil, err)

		v, got := w.st.View(), denied
		if paths := WritablePaths(v, u, []string{c.path}); len(paths) > 0 {
			got = hidden
			for _, shown := range Visible(t.Context(), v, u, paths, []*proto.Watcher{{Glob: c.glob, Message: message}}) {
				got = map[string]string{"": row, message: message}[shown.Message]
			}
		}
		assert.Equal(t, c.want, got, c)
	}
}
