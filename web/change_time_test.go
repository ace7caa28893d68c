package web

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/store"
)

// The page gets a time also for files that the store itself writes, and that of the earliest change
// for those that are older.
func TestTimesOfAllFiles(t *testing.T) {
	w := newWriter(t, store.Config{})
	for range 1000 {
		w.set("/old", "x")
	}
	w.set(ctl.Format, "1")
	began := time.Now().Add(-time.Hour).Truncate(time.Millisecond).UTC()
	for i := range 3 {
		from := origin.Origin{Time: began.Add(time.Duration(i) * time.Minute)}
		w.apply(store.EncodeStep(&store.Step{
			Kind:   store.Set,
			Path:   "/new",
			Rev:    store.Clobber,
			Fields: from.AppendFields(nil),
		}))
	}
	failing, err := store.EncodeSet("/new", nil, store.Missing)
	assert.Equal(t, nil, err)
	_, results := w.Append(failing)
	assert.Equal(t, []error{store.ErrRevMismatch}, results)

	s, err := New(Config{Store: w.Store, Node: lone{w}})
	assert.Equal(t, nil, err)
	got := httptest.NewRecorder()
	s.ServeHTTP(got, httptest.NewRequest("GET", "http://localhost/v1/walk", nil))
	assert.Equal(t, http.StatusOK, got.Code)
	var answer walkPart[file]
	assert.Equal(t, nil, json.Unmarshal(got.Body.Bytes(), &answer))
	times := map[string]*time.Time{}
	for _, f := range answer.Files {
		times[f.Path] = f.Time
	}
	last := began.Add(2 * time.Minute)
	assert.Equal(t, map[string]*time.Time{ctl.Err: &last, ctl.Format: nil, "/new": &last, "/old": nil}, times)
	assert.T(t, began.Equal(past.HistoryBegins(w.View())))
}
