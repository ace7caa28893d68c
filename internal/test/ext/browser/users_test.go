package browser

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/chromedp/chromedp"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/web"
)

// browseAsUser opens the page of a lone node as a user with rules.
func browseAsUser(t *testing.T, w *writer, rules, hash string) *tab {
	n, password := lone{w}, strings.Repeat("x", rights.MinSecret)
	secret, err := rights.NewSecret("1", password)
	assert.Equal(t, nil, err)
	w.set(rights.FilePath("deploy"), secret.String()+"\n"+rules)
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	url := start(t, web.Config{Store: w.Store, Node: n, Secrets: secrets, ID: "NODE"})

	b := browse(t, strings.Replace(url, "http://", "http://deploy:"+password+"@", 1)) // as if the user had typed it
	b.do(chromedp.Navigate(url + "/" + hash))
	b.until(text("#node"), "NODE as deploy")
	return b
}

// A user sees the files that it may read, and buttons only for what it may change.
func TestBrowserShowsWhatTheUserMay(t *testing.T) {
	t.Parallel()
	w := newWriter(t)
	w.set("/app/port", "80")
	w.set("/app/name", "web")
	w.set("/hidden", "1")
	b := browseAsUser(t, w, "read /app/**\nwrite /app/port", "#/app/port")
	b.until(text("#count"), "2 files")
	b.until(texts("#file .buttons button"), []any{"Edit", "Rename", "Copy", "Delete", "Upload"})
	b.visit("#/app/name")
	b.until(text("#file .facts"), "revision 2, 3 B, read only")
	b.until(texts("#file .buttons button"), []any{"Copy"})
	b.until(rowActions, []any{"2 "})
	b.until(`document.querySelector("#file .undo button").checkVisibility()`, false)
	b.visit("#/app")
	b.press("Undo the last change")
	b.until(text("#file .undo p"), "This would change /app/name, which you may only read. Nothing was written.")
	b.until(`fetch("/v1/undo-plan?path=/&to=1").then((answer) => answer.json()).then(({ readOnly }) => readOnly)`,
		map[string]any{"count": 1.0, "first": "/app/name"}) // without /hidden
	b.visit("#/app/port")
	b.press("Undo this change")
	b.press("Delete 1 file")
	b.until(text("#file .notice"),
		"The change of revision 1 is undone. Files that you may not read are left out, if there are any.")
	b.until(text("#file .facts"), "There is no file here.")
	b.visit("#/app/none")
	b.until(text("#file .facts"), "There is no file here, and you may not create it.")
	b.visit("#/hidden")
	b.until(text("#file .asof"), "Your permissions do not allow this.")
}
