package web

import (
	"encoding/binary"
	"net/http"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// A transaction is read in the encodings in which editors and shells save text, or the answer names
// the encoding.
func TestTxnEncodings(t *testing.T) {
	const text = `{"steps":[{"op":"set","path":"/x","rev":-1,"value":"é"}]}`
	var little, big []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		little, big = binary.LittleEndian.AppendUint16(little, unit), binary.BigEndian.AppendUint16(big, unit)
	}

	for body, ok := range map[string]bool{
		text: true, "\ufeff" + text: true, "\xff\xfe" + string(little): true, "\xfe\xff" + string(big): true,
		string(little): false, string(big): false, "\xff\xfe\x00\x00{\x00\x00\x00": false,
	} {
		w, url := loneNode(t, store.Config{})
		got := call(t, "POST", url+"/v1/txn", body, "Content-Type", "application/json")
		value, _ := w.View().Get("/x")
		if ok {
			assert.Equal(t, `{"rev":1}`, got.body, body)
			assert.Equal(t, "é", string(value))
		} else {
			assert.Equal(t,
				`{"error":"OTHER","detail":"the body is not a valid transaction: the text is in UTF-16 or UTF-32 and cannot be read: save it as UTF-8"}`,
				got.body, body)
		}
	}
}

func TestTxn(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set("/a", "one")
	w.set("/c", "one")
	got := call(t, "POST", url+"/v1/txn",
		`{"steps":[{"op":"check","path":"/a","rev":1},{"op":"set","path":"/b","rev":0,"value":"é"},
		{"op":"set","path":"/e","rev":-1,"value":""},{"op":"set","path":"/d","rev":-1,"base64":"/wA="},{"op":"del","path":"/c","rev":2}]}`,
		"Content-Type", "application/json; charset=utf-8")

	assert.Equal(t, `{"rev":3}`, got.body)
	assert.Equal(t, map[string]string{"/a": "1 one", "/b": "3 é", "/d": "3 \xff\x00", "/e": "3 "}, w.files())
	tree := w.files()
	for _, c := range []struct {
		body, answer string
		status       int
	}{
		{
			`{"steps":[{"op":"check","path":"/a","rev":1},{"op":"set","path":"/b","rev":0,"value":"x"}]}`,
			`{"error":"REV_MISMATCH","detail":"step 2"}`,
			412,
		},
		{`{"steps":[{"op":"set","path":"b","rev":0,"value":"x"}]}`,
			`{"error":"BAD_PATH","detail":"step 1: bad path: \"b\": a path must begin with \"/\""}`, 400},
		{
			`{"steps":[{"op":"SET","path":"/b","rev":0,"value":"x"}]}`,
			`{"error":"OTHER","detail":"step 1: bad step: op is \"SET\", and has to be check, set, set-persistent, del, compare, compare-range or del-range"}`,
			400,
		},
		{`{"steps":[{"op":"del","path":"/b"}]}`, `{"error":"OTHER","detail":"step 1: bad step: it has no rev"}`, 400},
		{
			`{"steps":[{"op":"set","path":"/b","rev":-1}]}`,
			`{"error":"OTHER","detail":"step 1: bad step: a set needs either value or base64, and other steps take neither"}`,
			400,
		},
		{
			`{"steps":[{"op":"del","path":"/b","rev":-1,"value":""}]}`,
			`{"error":"OTHER","detail":"step 1: bad step: a set needs either value or base64, and other steps take neither"}`,
			400,
		},
		{
			`{"steps":[{"op":"set","path":"/b","rev":-1,"value":"","base64":""}]}`,
			`{"error":"OTHER","detail":"step 1: bad step: a set needs either value or base64, and other steps take neither"}`,
			400,
		},
		{`{"steps":[]}`, `{"error":"OTHER","detail":"a transaction has 1 to 512 steps"}`, 400},
		{`{}`, `{"error":"OTHER","detail":"a transaction has 1 to 512 steps"}`, 400},
		{`{"steps":[],"if":1}`, `{"error":"OTHER","detail":"the body is not a valid transaction: \"if\" is not a known field"}`, 400},
		{
			`{"steps":[]} {}`,
			`{"error":"OTHER","detail":"the body is not a valid transaction: invalid character '{' after top-level value"}`,
			400,
		},
		{`{"steps":[{"op":"check","path":"/a","rev":9}],"steps":[{"op":"set","path":"/b","rev":-1,"value":"x"}]}`,
			`{"error":"OTHER","detail":"the body is not a valid transaction: \"steps\" is a duplicate key"}`, 400},
		{
			`{"steps":[{"op":"set","path":"/b","rev":-1,"value":"x","Value":"y"}]}`,
			`{"error":"OTHER","detail":"step 1: \"Value\" is not a known field"}`,
			400,
		},
		{
			`{"steps":[{"op":"set","path":"/b","rev":9,"rev":-1,"value":"x"}]}`,
			`{"error":"OTHER","detail":"step 1: \"rev\" is a duplicate key"}`,
			400,
		},
		{
			`{"steps":[{"op":"set","path":"/b","rev":-1,"value":"\ud83d"}]}`,
			`{"error":"OTHER","detail":"the body is not a valid transaction: unpaired UTF-16 surrogate (\\ud800 to \\udfff): put binary values in the field \"base64\""}`,
			400,
		},
		{
			`{"steps":[` + strings.Repeat(`{"op":"del","path":"/b","rev":-1},`, 600) + `{}]}`,
			`{"error":"OTHER","detail":"a transaction has 1 to 512 steps"}`,
			400,
		},
		{
			"{\"steps\":[{\"op\":\"set\",\"path\":\"/b\",\"rev\":-1,\"value\":\"\xff\"}]}",
			`{"error":"OTHER","detail":"the body is not a valid transaction: the text is not valid UTF-8: put binary values in the field \"base64\""}`,
			400,
		},
		{``, `{"error":"OTHER","detail":"the body is not a valid transaction: unexpected end of JSON input"}`, 400},
	} {
		got := call(t, "POST", url+"/v1/txn", c.body, "Content-Type", "application/json")
		assert.Equal(t, c.answer, got.body, c.body)
		assert.Equal(t, c.status, got.status, c.body)
	}

	got = call(t, "POST", url+"/v1/txn", `{"steps":[{"op":"del","path":"/a","rev":-1}]}`,
		"Content-Type", "application/x-www-form-urlencoded")
	assert.Equal(t, 415, got.status)
	for _, header := range []string{"If-Match", "If-None-Match"} { // they would have no effect
		got = call(t, "POST", url+"/v1/txn", `{"steps":[{"op":"del","path":"/a","rev":-1}]}`,
			"Content-Type", "application/json", header, "*")
		assert.Equal(t, `{"error":"OTHER","detail":"a transaction does not take If-Match or If-None-Match: use check steps instead"}`,
			got.body)
		assert.Equal(t, 400, got.status)
	}

	delete(tree, "/ctl/err")
	now := w.files()
	delete(now, "/ctl/err")
	assert.Equal(t, tree, now)
}

func TestTxnOfPersistentFiles(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set("/ctl/format", "1")
	for _, path := range []string{"/a", "/b"} {
		assert.Equal(t, 200, call(t, "PUT", url+"/v1/files"+path+"?ttl=10m", "limited").status)
	}

	for _, c := range []struct{ step, answer string }{
		{`{"op":"set-persistent","path":"/a","rev":1,"value":"x"}`, `{"error":"REV_MISMATCH","detail":"step 1"}`},
		{`{"op":"set-persistent","path":"/a","rev":2,"value":"kept"}`, `{"rev":5}`},
		{`{"op":"set","path":"/b","rev":3,"value":"limited"}`, `{"rev":6}`},
		{
			`{"op":"set-persistent","path":"/b","rev":-1}`,
			`{"error":"OTHER","detail":"step 1: bad step: a set needs either value or base64, and other steps take neither"}`,
		},
		{
			`{"op":"set-persistent","path":"/b","value":"x"}`,
			`{"error":"OTHER","detail":"step 1: bad step: it has no rev"}`,
		},
		{
			`{"op":"set-persistent","path":"/b","rev":-1,"value":"x","of":"rev"}`,
			`{"error":"OTHER","detail":"step 1: bad step: only comparisons have the fields \"of\", \"is\" and \"not\""}`,
		},
	} {
		got := call(t, "POST", url+"/v1/txn", `{"steps":[`+c.step+`]}`, "Content-Type", "application/json")
		assert.Equal(t, c.answer, got.body, c.step)
	}

	files := w.files()
	delete(files, "/ctl/err")
	assert.Equal(t,
		map[string]string{"/a": "5 kept", "/b": "6 limited", "/ctl/format": "1 1", "/ctl/link/b": "3 for 10m0s"}, files)
}

func TestTxnOfRanges(t *testing.T) {
	w, url := loneNode(t, store.Config{})
	w.set("/ctl/format", "1")
	for _, path := range []string{"/d/a", "/d/b", "/d/b", "/d/c"} { // revisions 2 to 5
		w.set(path, "v")
	}

	for _, c := range []struct{ steps, answer string }{
		{`{"op":"compare","path":"/d/b","of":"created","is":"=","rev":3}`, `{"rev":6}`},
		{`{"op":"compare","path":"/d/b","of":"writes","is":">","rev":2}`, `{"error":"REV_MISMATCH","detail":"step 1"}`},
		{
			`{"op":"compare","path":"/d/b","of":"value","is":">=","value":"u"},{"op":"compare","path":"/d/b","of":"value","is":"!=","base64":"/w=="}`,
			`{"rev":8}`,
		},
		{`{"op":"compare","path":"/d/b","of":"rev","is":"<","rev":4,"not":true}`, `{"rev":9}`},
		{`{"op":"compare-range","path":"/d","from":"b","of":"files","is":"=","rev":2}`, `{"rev":10}`},
		{
			`{"op":"compare-range","path":"/d","to":"c","of":"rev","is":"<=","rev":3}`,
			`{"error":"REV_MISMATCH","detail":"step 1"}`,
		},
		{`{"op":"del-range","path":"/d","from":"a","to":"c","rev":4}`, `{"rev":12}`},
		{`{"op":"compare","path":"/d","of":"size","is":"=","rev":2}`,
			`{"error":"OTHER","detail":"step 1: bad step: the field \"of\" has \"size\": use rev, created, writes, value or files"}`},
		{
			`{"op":"compare","path":"/d","of":"rev","is":"==","rev":2}`,
			`{"error":"OTHER","detail":"step 1: bad step: the field \"is\" has \"==\": use <, <=, =, >=, > or !="}`,
		},
		{`{"op":"compare","path":"/d","of":"value","is":"="}`,
			`{"error":"OTHER","detail":"step 1: bad step: a comparison of the value needs either value or base64, and other comparisons take neither"}`},
		{
			`{"op":"del","path":"/d","rev":1,"not":true}`,
			`{"error":"OTHER","detail":"step 1: bad step: only comparisons have the fields \"of\", \"is\" and \"not\""}`,
		},
		{
			`{"op":"del","path":"/d","rev":1,"from":"a"}`,
			`{"error":"OTHER","detail":"step 1: bad step: only ranges have the fields \"from\" and \"to\""}`,
		},
	} {
		got := call(t, "POST", url+"/v1/txn", `{"steps":[`+c.steps+`]}`, "Content-Type", "application/json")
		assert.Equal(t, c.answer, got.body, c.steps)
	}
	assert.Equal(t, "5 v", w.files()["/d/c"])
	assert.Equal(t, "", w.files()["/d/b"])
}

// The header Doozer-Note gives the files of a transaction a note, if the tree can have notes.
func TestTxnWithNote(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	send := func(note string) (status int, kept string) {
		steps := `{"steps":[{"op":"check","path":"/b","rev":0},{"op":"set","path":"/a","rev":-1,"value":""}]}`
		req, err := http.NewRequestWithContext(t.Context(), "POST", url+"/v1/txn", strings.NewReader(steps))
		assert.Equal(t, nil, err)
		req.Header = http.Header{"Content-Type": {"application/json"}, "Doozer-Note": {note}}
		resp, err := http.DefaultClient.Do(req)
		assert.Equal(t, nil, err)
		defer resp.Body.Close()
		f, _ := w.View().File("/a")
		return resp.StatusCode, origin.Of(f.Fields).Author + " " + string(origin.Note(f.Fields))
	}

	w.set(ctl.Format, "1")
	for _, c := range []struct {
		note   string
		status int
		kept   string
	}{
		{strings.Repeat("YWFh", 300), 200, strings.Repeat("a", 900)},
		{"aGk=", 200, "hi"},
		{"no base64", 400, "hi"},
		{strings.Repeat("YWFh", 301), 400, "hi"},
		{"", 200, ""},
	} {
		status, kept := send(c.note)
		assert.Equal(t, []any{c.status, "127.0.0.1 " + c.kept}, []any{status, kept})
	}
}

// The header Doozer-Tag gives all changes of a transaction a tag, if the tree can have tags.
func TestTxnWithTag(t *testing.T) {
	w := newWriter(t, store.Config{})
	_, url := start(t, Config{Store: w.Store, Node: lone{w}})
	send := func(tag, steps string) (status int) {
		req, err := http.NewRequestWithContext(t.Context(), "POST", url+"/v1/txn", strings.NewReader(steps))
		assert.Equal(t, nil, err)
		req.Header = http.Header{"Content-Type": {"application/json"}, "Doozer-Note": {"bg=="}, "Doozer-Tag": {tag}}
		resp, err := http.DefaultClient.Do(req)
		assert.Equal(t, nil, err)
		defer resp.Body.Close()
		return resp.StatusCode
	}
	const both = `{"steps":[{"op":"set","path":"/a","rev":-1,"value":""},{"op":"del-range","path":"/d","rev":-1}]}`

	w.set("/d/b", "")
	w.set(ctl.Format, "1")
	assert.Equal(t, 400, send(strings.Repeat("YWFh", 7), both))
	assert.Equal(t, 200, send("dA==", both))

	var got []string
	for _, ev := range w.View().Log(store.MustCompileGlob("/**"), store.MustCompileGlob("/ctl/**"), 99, 9, 99).Events {
		got = append(got, ev.Path+" "+string(origin.Tag(ev.Fields))+" "+string(origin.Note(ev.Fields)))
	}
	assert.Equal(t, []string{"/d/b t ", "/a t n", "/d/b  "}, got)
}
