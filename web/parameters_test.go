package web

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// operation is a request that static/openapi.json describes.
type operation struct {
	method, path string
	parameters   []string // in the query
	takesBody    bool
}

// readOperations returns all requests below /v1, with a file's path in the place of parameters in
// the path.
func readOperations(t *testing.T) (all []operation) {
	t.Helper()
	type parameter struct {
		Ref      string `json:"$ref"`
		Name, In string
	}

	var document struct {
		Paths      map[string]map[string]json.RawMessage
		Components struct{ Parameters map[string]parameter }
	}

	text, err := static.ReadFile("static/openapi.json")
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, json.Unmarshal(text, &document))
	for path, item := range document.Paths {
		for method, about := range item {
			if method == "parameters" {
				continue
			}
			var described struct {
				Parameters  []parameter
				RequestBody any
			}

			assert.Equal(t, nil, json.Unmarshal(about, &described))
			op := operation{
				method:    strings.ToUpper(method),
				path:      strings.NewReplacer("{path}", "x", "{session}", "x").Replace(path),
				takesBody: described.RequestBody != nil,
			}

			for _, p := range described.Parameters {
				if p.Ref != "" {
					p = document.Components.Parameters[p.Ref[strings.LastIndex(p.Ref, "/")+1:]]
				}
				if p.In == "query" {
					op.parameters = append(op.parameters, p.Name)
				}
			}
			all = append(all, op)
		}
	}
	return all
}

// A script's variable may be empty, a name misspelt, and a parameter in the wrong place. None of
// that may count as a missing parameter of a write.
func TestNoParameterIsPassedOver(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set("/x", "one")
	before, tried := w.View().Applied(), 0
	refused := func(op operation, query, body, why string) {
		t.Helper()
		got := call(t, op.method, url+op.path+query, body, "Content-Type", "application/json")
		assert.Equal(t, http.StatusBadRequest, got.status, op.method, op.path, query, body, got.body)
		assert.T(t, strings.Contains(got.body, why), op.method, op.path, query, body, got.body)
		tried++
	}

	for _, op := range readOperations(t) {
		for _, name := range op.parameters {
			if op.method != http.MethodGet && !slices.Contains(mayBeEmpty, name) {
				refused(op, "?"+name+"=", "", "the parameter "+name+" is empty")
				refused(op, "?"+name, "", "the parameter "+name+" is empty")
			}
		}
		refused(op, "?nonsense=1", "", "nonsense")
		if !op.takesBody {
			for _, body := range []string{"lease=20", `{"lease":20}`, "20", strings.Repeat("x", 1000)} {
				refused(op, "", body, "into the URL")
			}
		}
	}
	assert.T(t, tried > 50, tried)
	assert.Equal(t, before, w.View().Applied())
}

// A program may read with parameters that are empty.
func TestEmptyParametersOfReads(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set("/x", "one")
	for path, empty := range map[string]string{
		"/v1/files/x": "?rev=&local=&limit=",
		"/v1/walk":    "?glob=&rev=&local&after=&limit=",
		"/v1/changes": "?glob=&before=&limit=",
		"/v1/locks/x": "?token=",
	} {
		without, with := call(t, "GET", url+path, ""), call(t, "GET", url+path+empty, "")
		assert.Equal(t, http.StatusOK, with.status, path, with.body)
		assert.Equal(t, without.body, with.body, path)
	}
}

// Some libraries send a body without a meaning. The parameters that can be empty are still taken.
func TestEmptyBodiesAndTexts(t *testing.T) {
	_, url := loneNode(t, store.Config{})
	for _, body := range []string{"", "{}", "null", "\r\n"} {
		got := call(t, "POST", url+"/v1/sessions?lease=20&label=", body)
		assert.T(t, strings.Contains(got.body, `"lease_ms":20000`), body, got.body)
	}
	assert.Equal(t, http.StatusOK, call(t, "GET", url+"/v1/walk?after=", "").status)
}
