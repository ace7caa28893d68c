package web

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/text/strictjson"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// maxTxn is the maximum length of a transaction's JSON in bytes. It is the protocol's limit, too.
const maxTxn = proto.MaxFrame

// step is one step of a transaction, as the client sends it.
type step struct {
	strictjson.StepKind
	path  string
	rev   *int64  // compared with the file's revision
	value *string // the value to set or to compare with, if sent as text
	bytes []byte  // the value, if sent as base64
}

// serveTxn serves a transaction.
func (rq *request) serveTxn() error {
	q := rq.parseQuery("durable", "id", "stamp", "now", "revoke")
	rq.write.NoticesDeletions = true
	rq.parseWriteID(q)
	rq.parseHolder(q)
	rq.parseReason(q)
	toDisk := q.flag("durable")
	if q.err != nil {
		return q.err
	}

	// A page of another origin can send a form without a preflight request, so only JSON is
	// accepted.
	if kind, _, err := mime.ParseMediaType(rq.r.Header.Get("Content-Type")); err != nil || kind != "application/json" {
		return otherError(http.StatusUnsupportedMediaType, "the Content-Type has to be application/json")
	}
	if countConditions(rq.r.Header) > 0 {
		return badRequest("a transaction does not take If-Match or If-None-Match: use check steps instead")
	}

	body, err := rq.readBody(maxTxn)
	if err != nil {
		return err
	}

	steps, err := parseTxn(body)
	if err != nil {
		return err
	}

	if err := rq.addNoteAndTag(steps); err != nil {
		return err
	}

	rev, err := rq.commitSteps(steps, toDisk)
	if err != nil {
		return err
	}
	return rq.sendCommitted("", rev)
}

// maxNote is the maximum length in bytes of the note that a client attaches to a change. The note, the
// author and the time together have to fit into the change's fields.
const maxNote = 900

// addNoteAndTag takes metadata from two headers: Doozer-Note for the steps that set or delete a file, and
// Doozer-Tag for the whole write.
func (rq *request) addNoteAndTag(steps []store.Step) error {
	note, err := rq.base64Header("Doozer-Note", maxNote)
	if err != nil {
		return err
	}
	if rq.write.Tag, err = rq.base64Header("Doozer-Tag", origin.MaxTag); err != nil {
		return err
	}
	if len(note) == 0 {
		return nil
	}

	encoded := origin.AppendNote(nil, note)
	for i := range steps {
		if steps[i].Kind == store.Set || steps[i].Kind == store.Del {
			steps[i].Fields = encoded
		}
	}
	return nil
}

// base64Header returns the bytes in a header of the request, which may have up to limit of them.
func (rq *request) base64Header(name string, limit int) ([]byte, error) {
	b, err := base64.StdEncoding.DecodeString(rq.r.Header.Get(name))
	if err != nil || len(b) > limit {
		return nil, badRequest("the header %s has to be base64, of at most %d bytes", name, limit)
	}
	return b, nil
}

// parseTxn reads a transaction from JSON, in the encodings in which editors save text.
func parseTxn(body []byte) ([]store.Step, error) {
	var objects []json.RawMessage
	text, err := io.ReadAll(textfile.NewReader(bytes.NewReader(body)))
	if err == nil {
		err = strictjson.Read(text, map[string]any{"steps": &objects})
	}
	if err != nil {
		return nil, badRequest("the body is not a valid transaction: %v", err)
	}

	// One step over the limit is enough for a refusal, so further steps need not be parsed.
	objects = objects[:min(len(objects), store.MaxSteps+1)]
	steps := make([]store.Step, len(objects))
	for i, object := range objects {
		var st step
		fields := st.Fields()
		maps.Copy(fields, map[string]any{"path": &st.path, "rev": &st.rev, "value": &st.value, "base64": &st.bytes})
		err := strictjson.Read(object, fields)
		if err != nil {
			return nil, badRequest("step %d: %v", i+1, err)
		}
		if steps[i], err = st.storeStep(); err != nil {
			return nil, &store.StepError{Step: i, Err: err}
		}
	}
	return steps, nil
}

func (st *step) storeStep() (store.Step, error) {
	parsed, err := st.Step()
	if err != nil {
		return parsed, err
	}

	parsed.Path = st.path
	if st.rev != nil {
		parsed.Rev = *st.rev
	} else if parsed.Of != store.Value {
		return parsed, fmt.Errorf("%w: it has no rev", store.ErrBadStep)
	}
	if given := st.value != nil || st.bytes != nil; given != strictjson.StepTakesValue(&parsed) ||
		st.value != nil && st.bytes != nil {
		if parsed.Of != 0 {
			return parsed,
				fmt.Errorf("%w: a comparison of the value needs either value or base64, and other comparisons take neither",
					store.ErrBadStep)
		}
		return parsed, fmt.Errorf("%w: a set needs either value or base64, and other steps take neither", store.ErrBadStep)
	}

	if parsed.Value = st.bytes; st.value != nil {
		parsed.Value = []byte(*st.value)
	}
	return parsed, nil
}
