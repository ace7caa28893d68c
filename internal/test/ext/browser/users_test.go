package browser

import (
	"context"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/chromedp/chromedp"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto/access"
	"github.com/ha/doozer/store"
	"github.com/ha/doozer/web"
)

// withUsers is a lone node whose tree can have users.
type withUsers struct {
	lone
	users *rights.Users
}

func (n withUsers) Users() *rights.Users { return n.users }

func (n withUsers) CommitAs(ctx context.Context, who *rights.Login, mutation []byte) (int64, error) {
	if err := rights.NewGuardedWrite(who).Decide(n.View(), mutation); err != nil {
		return 0, err
	}
	return n.Commit(ctx, mutation)
}

// A user sees the files that it may read, and buttons only for what it may change.
func TestBrowserShowsWhatTheUserMay(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/app/port", "80")
	w.set("/app/name", "web")
	w.set("/hidden", "1")
	n := withUsers{lone{w}, new(rights.Users)}
	secret, err := rights.NewSecret("1", strings.Repeat("x", rights.MinSecret))
	assert.Equal(t, nil, err)
	n.users.Change(nil, func() store.View {
		w.set(rights.FilePath("deploy"), secret.String()+"\nread /app/**\nwrite /app/port")
		return w.View()
	})

	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	url := start(t, web.Config{Store: w.Store, Node: n, Secrets: secrets, ID: "NODE"})

	// as if the user had typed it
	b := browse(t, strings.Replace(url, "http://", "http://deploy:"+strings.Repeat("x", rights.MinSecret)+"@", 1))
	b.do(chromedp.Navigate(url + "/#/app/port"))
	b.until(text("#node"), "NODE as deploy")
	b.until(text("#count"), "2 files")
	b.until(texts("#file .buttons button"), []any{"Edit", "Delete"})
	b.visit("#/app/name")
	b.until(text("#file .facts"), "revision 2, 3 B, read only")
	b.until(texts("#file .buttons button"), []any{})
	b.until(`document.querySelector("#file .undo button").checkVisibility()`, false)
	b.visit("#/app")
	b.press("Undo the last change")
	b.until(text("#file .undo p"), "This would change /app/name, which you may only read. Nothing was written.")
	b.until(`fetch("/v1/undo-plan?path=/&to=1").then((answer) => answer.json()).then(({ readOnly }) => readOnly)`,
		map[string]any{"count": 1.0, "first": "/app/name"}) // without /hidden
	b.visit("#/app/port")
	b.press("Undo the last change")
	b.press("Delete 1 file")
	b.until(text("#file .notice"), "This is again as it was before its first change.")
	b.until(text("#file .facts"), "There is no file here.")
	b.visit("#/app/none")
	b.until(text("#file .facts"), "There is no file here, and you may not create it.")
	b.visit("#/hidden")
	b.until(text("#file .notice"), "Your permissions do not allow this.")
}
