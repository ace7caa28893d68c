package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"runtime"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/undo"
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

// Two changes have the same key exactly if they belong to one command of several transactions.
func TestCommandKey(t *testing.T) {
	change := func(m undo.Mark, author string, rev int64) (file, undo.Command) {
		fields := (&origin.Origin{Time: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), Author: author}).AppendFields(nil)
		ev := store.Event{Seqn: rev, Fields: origin.AppendTag(origin.AppendNote(fields, m.Note("")), m.Tag())}
		f := newChange(ev)
		f.addCommand(ev)
		return f, undo.CommandOf(ev.Fields, rev)
	}
	move := undo.NewMark(undo.Move, "/a")
	first, itsCommand := change(move.ForPart(5, true, false), "ann@10.0.0.1", 6)
	assert.Equal(t, []any{"mv", &command{"import", 5}}, []any{first.Verb, first.Command})
	for i, c := range []struct {
		mark   undo.Mark
		author string
		isSame bool
	}{
		{move.ForPart(5, false, true), "ann@10.0.0.2", true},
		{move.ForPart(5, false, true), "bob@10.0.0.1", false},
		{move.ForPart(4, false, true), "ann@10.0.0.1", false},
		{undo.NewMark(undo.Move, "/b").ForPart(5, false, true), "ann@10.0.0.1", false},
	} {
		f, command := change(c.mark, c.author, 7)
		assert.Equal(t, []bool{c.isSame, c.isSame}, []bool{f.CommandKey == first.CommandKey, command.Is(itsCommand)}, i)
	}
	single, _ := change(undo.NewMark(undo.DelDir, "/a"), "ann@10.0.0.1", 7)
	assert.T(t, single.Verb == "deldir" && single.CommandKey == "" && single.Command == nil, single)
}

// withLongDeletion returns a store whose last revision has deleted a directory. Its files had a TTL.
func withLongDeletion(t *testing.T, files int) (url string, rev int64) {
	w := newWriter(t, store.Config{})
	w.set("/ctl/format", "1")
	for i := range files {
		w.set(fmt.Sprint("/cache/", i), "x")
		w.set(fmt.Sprint("/ctl/link/cache/", i), "for 1h0m0s")
	}
	w.apply(store.EncodeTxn([]store.Step{{Kind: store.DelRange, Path: "/cache", Rev: store.Clobber}}))
	_, url = start(t, Config{Store: w.Store, Node: lone{w}})
	return url, w.View().Applied()
}

// The work for a revision grows with its changes and no faster. With skip, it does not grow at all.
func TestChangesOfLongDeletionAreLinear(t *testing.T) {
	allocated := func(files int, query string) float64 {
		url, _ := withLongDeletion(t, files)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		body(t, get(t, url+"/v1/changes?limit=20"+query))
		runtime.ReadMemStats(&after)
		return float64(after.TotalAlloc - before.TotalAlloc)
	}
	assert.T(t, allocated(1000, "") < 20*allocated(100, ""))
	assert.T(t, allocated(1000, "&skip=0") < 2*allocated(100, "&skip=0"))
}

// With skip, no answer exceeds the limit, and the answers together are the whole log.
func TestChangesContinueWithinARevision(t *testing.T) {
	url, _ := withLongDeletion(t, 25)
	read := func(query string) (part changed) {
		assert.Equal(t, nil, json.Unmarshal([]byte(body(t, get(t, url+"/v1/changes?"+query))), &part))
		return part
	}
	for _, query := range []string{"clients=0", "clients=1", "glob=/cache/1*", "journal=1"} {
		var all []file
		for part := (changed{Next: -1}); part.Next != 0; all = append(all, part.Changes...) {
			part = read(fmt.Sprintf("%s&limit=7&before=%d&skip=%d", query, max(part.Next, 0), part.Skip))
			assert.T(t, len(part.Changes) <= 7, query, part)
		}
		assert.Equal(t, read(query).Changes, all, query)
	}
	assert.Equal(t, 50, len(read("limit=7").Changes))
	assert.Equal(t, http.StatusBadRequest, get(t, url+"/v1/changes?skip=1").StatusCode)
}

// A text finds changes by their paths in any case, their authors and their kinds. Each part has whole revisions.
func TestChangesWithText(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/ctl/format", "1")
	write := func(author string, paths ...string) {
		var steps []store.Step
		for _, path := range paths {
			steps = append(steps, store.Step{Kind: store.Set, Path: path, Rev: store.Clobber})
		}
		(&origin.Origin{Time: time.Now(), Author: author}).AddTo(steps)
		w.apply(store.EncodeTxn(steps))
	}
	write("ann@10.0.0.1", "/Key1.json")
	for range maxCandidates {
		write("ben@10.0.0.2", "/other")
	}
	write("ben@10.0.0.2", "/KEY2", "/else", "/key3")
	write("ann@10.0.0.1", "/key4")
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})

	for text, want := range map[string][][]string{
		"key":      {{"/key4"}, {"/key3", "/KEY2"}, nil, {"/Key1.json"}, nil},
		"ANN+json": {nil, {"/Key1.json"}, nil},
		"txn+key":  {{"/key3", "/KEY2"}, nil, nil},
		"set+key4": {{"/key4"}, nil, nil},
	} {
		var parts [][]string
		for next := int64(0); next > 0 || parts == nil; {
			var part changed
			answer := body(t, get(t, fmt.Sprintf("%s/v1/changes?limit=1&text=%s&before=%d", url, text, next)))
			assert.Equal(t, nil, json.Unmarshal([]byte(answer), &part))
			var paths []string
			for _, c := range part.Changes {
				paths = append(paths, c.Path)
			}
			parts, next = append(parts, paths), part.Next
		}
		assert.Equal(t, want, parts, text)
	}
	assert.Equal(t, http.StatusBadRequest, call(t, "GET", url+"/v1/changes?text=a&skip=0", "").status)
}
