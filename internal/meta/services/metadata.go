package services

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/textfile"
)

// This file reads the metadata of an instance. It is no field of Instance, because DNS, drains and metrics parse
// all instances, and have no use for it.

// The limits of an instance's metadata. Consul allows 64 keys, and 40 KiB with the longest keys and values.
const (
	maxMetaKeys  = 256
	maxMetaBytes = 64 << 10 // all keys and values together
)

// metaKey is the key of an object whose members are metadata under any name, even "host".
const metaKey = "meta"

// addressKeys are the keys that parseObject reads.
var addressKeys = []string{"host", "port", "priority", "weight", "tags"}

// ErrLargeMeta says why an instance is listed without its metadata.
var ErrLargeMeta = fmt.Errorf("its metadata is above the limit of %d keys or %d KiB", maxMetaKeys, maxMetaBytes>>10)

// ParseMeta returns the metadata in a registered value, or nil: the keys of its JSON that ParseInstance ignores,
// and those in the object "meta". A string stands for itself, null for a missing key, and any other value for its
// JSON. The last of two equal keys wins. The only error is ErrLargeMeta.
func ParseMeta(value []byte) (map[string]string, error) {
	object := objectIn(value)
	if object == "" {
		return nil, nil
	}
	var m metaReader
	switch err := m.readObject(newLaxDecoder(object), true); err {
	case nil:
		return m.meta, nil
	case ErrLargeMeta:
		return nil, err
	}
	return nil, nil // ParseInstance reports the broken JSON
}

// objectIn returns the text of a value that is meant as a JSON object, and "" for any other value.
func objectIn(value []byte) string {
	if !bytes.Contains(value, []byte("{")) {
		return ""
	}
	value, _ = textfile.Decode(value) // ParseInstance reports the error
	if text := textfile.Value(string(value)); strings.HasPrefix(text, "{") {
		return text
	}
	return ""
}

// laxJSON accepts what encoding/json accepts.
var laxJSON = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

func newLaxDecoder(text string) *jsontext.Decoder {
	return jsontext.NewDecoder(strings.NewReader(text), laxJSON...)
}

// metaReader collects metadata. It stops at the limits, so a huge value never becomes a huge map.
type metaReader struct {
	meta  map[string]string
	bytes int // the size of the keys and values in meta
}

// readObject reads the next value of d, which is an object. isOuter is false for the object "meta".
func (m *metaReader) readObject(d *jsontext.Decoder, isOuter bool) error {
	_, err := d.ReadToken()
	for err == nil && d.PeekKind() != '}' {
		var token jsontext.Token
		if token, err = d.ReadToken(); err != nil {
			break
		}
		key := token.String()
		isKey := func(known string) bool { return isOuter && strings.EqualFold(key, known) }
		switch kind := d.PeekKind(); {
		case kind == 'n', slices.ContainsFunc(addressKeys, isKey):
			err = d.SkipValue()
		case kind == '{' && isKey(metaKey):
			err = m.readObject(d, false)
		default:
			err = m.readMember(d, key)
		}
	}
	if err == nil {
		_, err = d.ReadToken()
	}
	return err
}

// readMember reads the next value of d, and stores it under a key.
func (m *metaReader) readMember(d *jsontext.Decoder, key string) error {
	raw, err := d.ReadValue()
	if err != nil {
		return err
	}
	var text []byte
	if raw.Kind() == '"' {
		text, _ = jsontext.AppendUnquote(nil, raw) // it replaces invalid UTF-8, which is its only error here
	} else {
		raw = raw.Clone()
		_ = raw.Compact(laxJSON...) // the decoder has checked the syntax
		text = bytes.ToValidUTF8(raw, []byte("\uFFFD"))
	}

	if m.meta == nil {
		m.meta = make(map[string]string)
	}
	if old, isKnown := m.meta[key]; isKnown {
		m.bytes -= len(key) + len(old)
	}
	m.meta[key] = string(text)
	if m.bytes += len(key) + len(text); m.bytes > maxMetaBytes || len(m.meta) > maxMetaKeys {
		return ErrLargeMeta
	}
	return nil
}

// AddMeta returns a value as a JSON object with further metadata in "meta", which replaces that of the same keys.
// It fails if the value has no address, or if the metadata gets too large.
func AddMeta(value []byte, added map[string]string) ([]byte, error) {
	in, err := ParseInstance(value)
	if err != nil {
		return nil, err
	}
	var members map[string]json.RawMessage
	if err := json.Unmarshal([]byte(cmp.Or(objectIn(value), string(in.encode()))), &members); err != nil {
		return nil, err
	}

	meta := make(map[string]string)
	if own, has := members[metaKey]; has {
		known, err := ParseMeta(fmt.Appendf(nil, "{%q:%s}", metaKey, own))
		if err != nil {
			return nil, err
		}
		maps.Copy(meta, known)
		delete(members, metaKey)
	}
	maps.Copy(meta, added)

	outer, _ := json.Marshal(members) // these types cannot fail
	inner, _ := json.Marshal(meta)
	value = fmt.Appendf(outer[:len(outer)-1], ",%q:%s}", metaKey, inner) // the last key wins
	_, err = ParseMeta(value)
	return value, err
}

// encode returns the shortest JSON object that ParseInstance reads as in.
func (in Instance) encode() []byte {
	object := struct {
		Host     string   `json:"host"`
		Port     uint16   `json:"port,omitempty"`
		Priority uint16   `json:"priority,omitempty"`
		Weight   *uint16  `json:"weight,omitempty"`
		Tags     []string `json:"tags,omitempty"`
	}{Host: in.host(), Port: in.Port, Priority: in.Priority, Tags: in.Tags}
	if in.Weight != defaultWeight {
		object.Weight = &in.Weight
	}
	text, _ := json.Marshal(object) // this type cannot fail
	return text
}
