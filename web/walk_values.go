package web

import (
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/store"
)

// The usual bytes of a file's JSON without its path and its value, and those of its instance.
const (
	fileOverhead     = 128
	instanceOverhead = 128
)

// encodeWholeFiles returns the JSON of a part of a walk with whole values. With parsed, each file has
// the fields of an instance. Each start of a mirror asks for such an answer, and encoding/json would
// take most of the node's time for it.
func encodeWholeFiles(part walkPart[store.File], parsed bool) encodedJSON {
	size := fileOverhead + len(part.Next)
	for i := range part.Files {
		if size += fileOverhead + len(part.Files[i].Path) + len(part.Files[i].Value); parsed {
			size += instanceOverhead + len(part.Files[i].Value) // most of a long value is metadata
		}
	}
	b := strconv.AppendInt(append(make([]byte, 0, size), `{"rev":`...), part.Rev, 10)
	b = append(b, `,"files":[`...)
	for i := range part.Files {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendWholeFile(b, &part.Files[i], parsed)
	}
	if b = append(b, ']'); part.Next != "" {
		b = appendTextMember(b, `,"next":`, part.Next)
	}
	return append(b, "}\n"...)
}

// appendWholeFile appends the JSON of a file. It has the same members as a change that writes the file.
func appendWholeFile(b []byte, f *store.File, parsed bool) []byte {
	b = appendTextMember(b, `{"path":`, f.Path)
	b = strconv.AppendInt(append(b, `,"rev":`...), f.Rev, 10)
	if utf8.Valid(f.Value) {
		b = appendTextMember(b, `,"value":`, f.Value)
	} else {
		b = append(base64.StdEncoding.AppendEncode(append(b, `,"base64":"`...), f.Value), '"')
	}
	if parsed {
		fields, _ := json.Marshal(services.FieldsOf(f.Value, f.Fields)) // Strings and numbers cannot fail.
		b = append(append(b, `,"instance":`...), fields...)
	}
	if from := origin.Of(f.Fields); !from.Time.IsZero() {
		b = append(from.Time.AppendFormat(append(b, `,"time":"`...), time.RFC3339Nano), '"')
		if from.Author != "" {
			b = appendTextMember(b, `,"by":`, from.Author)
		}
	}
	return append(b, '}')
}

// appendTextMember appends a prefix, and then text as a JSON string.
func appendTextMember[T string | []byte](b []byte, prefix string, text T) []byte {
	b, _ = jsontext.AppendQuote(append(b, prefix...), text) // It replaces invalid UTF-8, as encoding/json does.
	return b
}
