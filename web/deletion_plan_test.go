package web

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// A plan counts only the files that the user may read, and tells the files of sessions from those with a TTL.
func TestDeletionPlan(t *testing.T) {
	w := newWriter(t, store.Config{})
	for _, path := range []string{"/d/e/a", "/d/owned", "/d/brief", "/d/keys/a", "/hidden/a", "/ctl/sess/s", "/ctl/link/d/owned"} {
		w.set(path, "s")
	}
	w.set("/ctl/link/d/brief", string(ctl.FormatLifetime(time.Hour)))
	for i := range maxPlanned + 1 {
		w.set(fmt.Sprint("/many/", i), "")
	}
	n := newGuardedNode(t, w.Store)
	n.setRules("write /d/**\nwrite /many/**\nnone /d/keys")

	tag := base64.StdEncoding.EncodeToString(undo.NewMark(undo.DelDir).Tag())
	for _, c := range []struct {
		path   string
		status int
		says   string
	}{
		{"/d", http.StatusOK, `"count":3,"sessions":1,"tag":"` + tag + `","undoBy":"page"`},
		{"/many", http.StatusOK, `"undoBy":"command"`},
		{"/d/none", http.StatusNotFound, "NOENT"},
		{"/hidden", http.StatusForbidden, "PERMISSION_DENIED"},
		{"/", http.StatusBadRequest, "cannot be deleted"},
		{"/ctl/sess", http.StatusBadRequest, "cannot be deleted"},
	} {
		got := n.ask(userPassword, "GET", "/v1/deletion-plan?path="+c.path, "")
		assert.Equal(t, c.status, got.status, c.path, got.body)
		assert.T(t, strings.Contains(got.body, c.says), c.path, got.body)
	}
}
