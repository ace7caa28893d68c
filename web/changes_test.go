package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// With clients=1, the parts of the log have each change of a client once, and whole revisions.
func TestChangesOfClients(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/first", "")
	for i := range maxScan + 500 {
		w.set(fmt.Sprint("/ctl/sess/", i%1000), "1")
	}
	w.set("/second", "")
	w.apply(store.EncodeTxn([]store.Step{
		{Kind: store.Set, Path: "/a", Rev: store.Clobber},
		{Kind: store.Set, Path: "/ctl/link/a", Value: []byte("1"), Rev: store.Clobber},
		{Kind: store.Set, Path: "/b", Rev: store.Clobber},
	}))
	w.set("/ctl/backup/b", "1")
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})

	read := func(query string) (paths []string, next int64) {
		var part changed
		assert.Equal(t, nil, json.Unmarshal([]byte(body(t, get(t, url+"/v1/changes?"+query))), &part))
		for _, c := range part.Changes {
			paths = append(paths, c.Path)
		}
		return paths, part.Next
	}
	var parts [][]string
	for paths, next := read("clients=1&limit=1"); ; paths, next = read(fmt.Sprint("clients=1&limit=1&before=", next)) {
		if parts = append(parts, paths); next == 0 {
			break
		}
	}
	assert.Equal(t, [][]string{{"/b", "/a"}, {"/second"}, nil, {"/first"}}, parts) // the work for a part is limited

	paths, _ := read("limit=1")
	assert.Equal(t, []string{"/ctl/backup/b"}, paths)
	paths, _ = read("clients=1&except=/b")
	assert.Equal(t, []string{"/a", "/second"}, paths)
	assert.Equal(t, http.StatusBadRequest, get(t, url+"/v1/changes?clients=yes").StatusCode)
}
