package foreign

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/internal/text/lazy"
)

// jsonStream reads a JSON text of any size, with a limit for each of its entries.
type jsonStream struct {
	*json.Decoder
	in    io.Reader
	taken int64 // the number of bytes read so far
}

func newJSONStream(in io.Reader) *jsonStream {
	s := &jsonStream{in: in}
	s.Decoder = json.NewDecoder(s)
	return s
}

// Read feeds the decoder. The decoder buffers a whole entry, so Read fails once an entry exceeds
// validate.MaxLine.
func (s *jsonStream) Read(p []byte) (int, error) {
	room := validate.MaxLine - (s.taken - s.InputOffset())
	if room <= 0 {
		return 0, client.ErrValueTooLarge
	}
	n, err := s.in.Read(p[:min(int64(len(p)), room)])
	s.taken += int64(n)
	return n, err
}

// streamError converts an error of a jsonStream into an input error with its location.
func streamError(where string, err error) error {
	switch {
	case errors.Is(err, client.ErrValueTooLarge):
		return fmt.Errorf("%s: %w", where, err)
	case err == io.EOF:
		err = io.ErrUnexpectedEOF
	}
	return validate.Errorf("%s: %v", where, err)
}

// readArray reads a text that is a JSON array of objects, as "consul kv export" prints it.
func (c *Contents) readArray(in io.Reader, name string) error {
	s := newJSONStream(in)
	var wrong validate.Problems
	if c.addEntries(s, name, &wrong) {
		if _, more := s.Token(); more != io.EOF {
			wrong.Add(validate.Error(name + ": something follows the array"))
		}
	}
	return wrong.Err()
}

// addEntries adds the objects of the array that comes next. It reports whether it has reached the
// end of the array.
func (c *Contents) addEntries(s *jsonStream, name string, wrong *validate.Problems) (ended bool) {
	_, err := s.Token()
	for n := 1; err == nil && s.More(); n++ {
		where := fmt.Sprintf("%s, object %d", name, n)
		var object json.RawMessage
		if err = s.Decode(&object); err == nil {
			wrong.AddAt(where, c.addLine(object, where))
		} else if errors.Is(err, client.ErrValueTooLarge) {
			name = where
		}
	}
	if err == nil {
		_, err = s.Token()
	}
	if err != nil {
		wrong.Add(streamError(name, err))
	}
	return err == nil
}

// etcdAnswerLine matches an answer of etcd, or its beginning, without a line end. The first field is
// "count" if jq has sorted the fields.
var etcdAnswerLine = lazy.Regexp(`^\s*\{("count":\d+,)?"header":[^\r\n]*$`)

// indentedEtcdAnswer matches the beginning of an answer of etcd in several lines, as jq prints it.
var indentedEtcdAnswer = lazy.Regexp(`^\s*\{[ \t]*[\r\n]\s*"(header|count|kvs)"\s*:`)

// readEtcdAnswer reads an answer of etcd, which has all keys in one object, and then the text after it.
func (c *Contents) readEtcdAnswer(in io.Reader, name string) error {
	s := newJSONStream(in)
	var wrong validate.Problems
	hasKeys := false
	_, err := s.Token()
	for err == nil && s.More() {
		var key json.Token
		if key, err = s.Token(); key == "kvs" {
			hasKeys = true
			if !c.addEntries(s, name, &wrong) {
				return wrong.Err()
			}
		} else if err == nil {
			var value json.RawMessage
			err = s.Decode(&value)
			c.LeftOut.BeyondLimit = c.LeftOut.BeyondLimit || key == "more" && string(value) == "true"
		}
	}
	if err == nil {
		_, err = s.Token()
	}
	if err != nil {
		wrong.Add(streamError(name, err))
		return wrong.Err()
	}
	if !hasKeys {
		c.noteEmptyEtcdAnswer()
	}
	wrong.Add(c.readDump(io.MultiReader(s.Buffered(), in), name))
	return wrong.Err()
}
