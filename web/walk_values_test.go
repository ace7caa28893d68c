package web

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// A walk has its own encoder, which has to describe a file as the change that has written it.
func TestWholeFileEqualsItsChange(t *testing.T) {
	at := time.Date(2030, 1, 2, 3, 4, 5, 6e7, time.UTC)
	values := []string{"", "a:80", `{"host":"a","tags":["<b>"]}`, "\"\\\x00\n\x7f<é\u2028😀", "text, and then \xff"}
	values = append(values, "\ufffd", "\xed\xa0\x80", "\xc0\x80", "\xf4\x90\x80\x80", "cut \xe2\x82")
	for b := range 256 {
		values = append(values, string([]byte{byte(b)}))
	}
	for _, from := range []origin.Origin{{}, {Time: at}, {Time: at, Author: "a\"\xff@10.0.0.1"}} {
		for _, value := range values {
			for _, parsed := range []bool{false, true} {
				f := store.File{Path: "/a/b", Rev: 7, Value: []byte(value)}
				if !from.Time.IsZero() {
					f.Fields = from.AppendFields(nil)
				}
				ev := store.Event{Seqn: f.Rev, Path: f.Path, Value: f.Value, Fields: f.Fields}
				written, err := new(encodedChanges).encode(&ev, parsed)
				assert.Equal(t, nil, err)

				var got, want map[string]any
				assert.Equal(t, nil, json.Unmarshal(written, &want))
				assert.Equal(t, nil, json.Unmarshal(appendWholeFile(nil, &f, parsed), &got))
				assert.Equal(t, want, got)
			}
		}
	}
}

// Quoting a binary value before it proves invalid would take up to six times its size.
func TestBinaryFileNeedsOnlyRoomForBase64(t *testing.T) {
	f := store.File{Path: "/a", Rev: 7, Value: append(make([]byte, 3000), 0xff)}
	room := make([]byte, 0, 4004+fileOverhead)
	assert.Equal(t, 0.0, testing.AllocsPerRun(100, func() { appendWholeFile(room, &f, false) }))
}

func BenchmarkWalkWithValues(b *testing.B) {
	w := newWriter(b, store.Config{})
	w.set(ctl.Format, "1")
	from := origin.Origin{Time: time.Now(), Author: "deploy@10.0.0.1"}
	for i := range 4000 {
		w.apply(store.EncodeStep(&store.Step{
			Kind: store.Set, Path: fmt.Sprintf("/config/file%05d", i), Rev: store.Clobber,
			Value: []byte(strings.Repeat("v", 200)), Fields: from.AppendFields(nil),
		}))
	}
	s, err := New(Config{Store: w.Store, Node: lone{w}})
	if err != nil {
		b.Fatal(err)
	}
	benchmarkRoute(b, s, "/v1/walk?glob=/config/**&values=1&limit=5000")
}
