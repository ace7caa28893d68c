package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// A large plan comes in parts, which are of one revision although the files change in between.
func TestUndoPlanInParts(t *testing.T) {
	w := newWriter(t, store.Config{})
	var deletions []store.Step
	for i := range 3 {
		path := fmt.Sprint("/d/", i)
		rev := w.set(path, strings.Repeat("x", maxAnswer/2+1))
		deletions = append(deletions, store.Step{Kind: store.Del, Path: path, Rev: rev})
	}
	deleted := w.apply(store.EncodeTxn(deletions))
	_, url := start(t, Config{Store: w.Store})

	after := ""
	for _, want := range []string{"/d/0 /d/1", "/d/2"} {
		var plan undoPlan
		assert.Equal(t, nil, json.Unmarshal([]byte(body(t, get(t, url+"/v1/undo-plan?path=/d&after="+after))), &plan))
		var paths []string
		for _, txn := range plan.Transactions {
			paths = append(paths, txn.Files[0][0].Path)
		}
		assert.Equal(t, want, strings.Join(paths, " "))
		assert.Equal(t, [2]int64{deleted, deleted - 1}, [2]int64{plan.Rev, plan.To})
		w.set("/d/later", "")
		after = plan.Next
	}
	assert.Equal(t, "", after)
}

func TestUndoPlanRefusals(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/ctl/sess/s", "")
	w.set("/ctl/link/server", "s")
	w.set("/server", "address")
	w.set("/a", "")
	_, url := start(t, Config{Store: w.Store})
	for query, want := range map[string]int{
		"":                       http.StatusBadRequest,
		"path=/":                 http.StatusBadRequest,
		"path=/&to=1":            http.StatusOK,
		"path=/a*":               http.StatusBadRequest,
		"path=/ctl/user":         http.StatusBadRequest,
		"path=/a&after=4.0.1.-1": http.StatusBadRequest,
		"path=/a&after=4.0.2.1":  http.StatusConflict,
		"path=/none":             http.StatusNotFound,
		"path=/server":           http.StatusConflict,
	} {
		resp := get(t, url+"/v1/undo-plan?"+query)
		assert.Equal(t, want, resp.StatusCode, query, body(t, resp))
	}
}

func TestUndoPlanLimit(t *testing.T) {
	w := newWriter(t, store.Config{})
	for i := range maxPlanned + 1 {
		w.set(fmt.Sprint("/d/", i), "")
	}
	_, url := start(t, Config{Store: w.Store})
	resp := get(t, url+"/v1/undo-plan?path=/d&to=1")
	assert.Equal(t, http.StatusRequestEntityTooLarge, resp.StatusCode, body(t, resp))
}
