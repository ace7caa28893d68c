package web

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// A user gets a plan only if all of it can be written, and no answer shows a hidden file.
func TestTransferPlan(t *testing.T) {
	w := newWriter(t, store.Config{})
	for _, path := range []string{"/d/a", "/d/e/a", "/d/owned", "/ro/a", "/ro/secret", "/ctl/sess/s", "/ctl/link/d/owned"} {
		w.set(path, "s")
	}
	for i := range store.MaxSteps {
		w.set(fmt.Sprint("/d/many/", i), "")
	}
	n := newGuardedNode(t, w.Store)
	n.setRules("write /d/**\nread /ro/a")

	for _, c := range []struct {
		query  string
		status int
		says   string
	}{
		{"from=/d/a&to=/d/new/&move=1", http.StatusOK, `"to":"/d/new/a"`},
		{"from=/d/a&to=/d/e/a", http.StatusOK, `"files":[]`},
		{"from=/ro&to=/d/copy", http.StatusOK, "/d/copy/a"},
		{"from=/ro&to=/d/copy", http.StatusOK, `"mayHide":true`},
		{"from=/d/e&to=/d/copy", http.StatusOK, `"mayHide":false`},
		{"from=/ro&to=/d/copy&move=1", http.StatusForbidden, "PERMISSION_DENIED"},
		{"from=/ro/secret&to=/d/b", http.StatusForbidden, "PERMISSION_DENIED"},
		{"from=/d/a&to=/ro/b", http.StatusForbidden, "PERMISSION_DENIED"},
		{"from=/d/none&to=/d/b", http.StatusNotFound, "/d/none"},
		{"from=/d/a", http.StatusBadRequest, "BAD_PATH"},
		{"from=/d/a&to=/d/*", http.StatusBadRequest, "BAD_PATH"},
		{"from=/d/a&to=/ctl/a", http.StatusBadRequest, "for itself"},
		{"from=/d/e&to=/d/f/", http.StatusBadRequest, "/d/f/e"},
		{"from=/d/e&to=/d/e/f&move=1", http.StatusBadRequest, "overlap"},
		{"from=/d/a&to=/d/e", http.StatusConflict, "/d/e"},
		{"from=/d/a&to=/d/owned", http.StatusConflict, "session"},
		{"from=/d/owned&to=/d/b&move=1", http.StatusConflict, "session"},
		{"from=/d/many&to=/d/b&move=1", http.StatusRequestEntityTooLarge, "doozer mv"},
	} {
		got := n.ask(userPassword, "GET", "/v1/transfer-plan?"+c.query, "")
		assert.Equal(t, c.status, got.status, c.query, got.body)
		assert.T(t, strings.Contains(got.body, c.says) && !strings.Contains(got.body, "/secret"), c.query, got.body)
	}
}

// A plan takes a file out of another user's denial only on request.
func TestTransferPlanKeepsDenials(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/d/keys/tls", "private")
	w.set("/ctl/user/job", "read /d/**\nnone /d/keys\nnone /d/safe")
	n := newGuardedNode(t, w.Store)
	n.setRules("write /**")

	for query, status := range map[string]int{
		"to=/d/open":                 http.StatusConflict,
		"to=/d/open&move=1":          http.StatusConflict,
		"to=/d/open&move=1&expose=1": http.StatusOK,
		"to=/vault&move=1":           http.StatusConflict,
		"to=/d/safe&move=1":          http.StatusOK,
	} {
		got := n.ask(userPassword, "GET", "/v1/transfer-plan?from=/d/keys&"+query, "")
		assert.Equal(t, status, got.status, query, got.body)
		assert.T(t, !strings.Contains(got.body, "job"), query, got.body)
	}
}

// The undo of a move is a move, too.
func TestUndoPlanKeepsDenials(t *testing.T) {
	for rules, status := range map[string]int{
		"read /d/**\nnone /d/keys": http.StatusConflict,
		"read /d/**\nnone /d/*":    http.StatusOK,
	} {
		w := newWriter(t, store.Config{})
		w.set("/ctl/format", "4")
		w.set("/ctl/user/job", rules)
		w.set("/d/open/tls", "private")
		mark := (&undo.Transfer{From: "/d/open", To: "/d/keys", Move: true}).Mark()
		fields := origin.AppendTag(origin.AppendNote(nil, mark.Note("")), mark.Tag())
		rev := w.apply(store.EncodeTxn([]store.Step{
			{Kind: store.Set, Path: "/d/keys/tls", Value: []byte("private"), Fields: fields},
			{Kind: store.Del, Path: "/d/open/tls", Rev: store.Clobber, Fields: fields},
		}))
		n := newGuardedNode(t, w.Store)
		n.setRules("write /**")

		got := n.ask(userPassword, "GET", fmt.Sprint("/v1/undo-plan?path=/&change=", rev), "")
		assert.Equal(t, status, got.status, rules, got.body)
		assert.Equal(t, status == http.StatusConflict, strings.Contains(got.body, "undo -expose"), got.body)
	}
}
