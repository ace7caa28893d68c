package redact

import (
	"encoding/json"
	"fmt"
	"log/slog"
)

// RenameInJSON returns a log attribute that has the key jsonKey in a JSON log from NewLog, and key in all
// other logs. Use it where a released line has a key that other lines use with another type: in JSON
// each key must have one type, but text lines must not change, because operators alert on them.
func RenameInJSON(key, jsonKey string, value any) slog.Attr {
	return slog.Any(key, renamed{jsonKey, value})
}

// renamed is the value of an attribute from RenameInJSON. Its methods make handlers that are not from
// NewLog write only the value.
type renamed struct {
	jsonKey string
	value   any
}

func (r renamed) String() string               { return fmt.Sprint(r.value) }
func (r renamed) MarshalJSON() ([]byte, error) { return json.Marshal(r.value) }

// jsonAttr is Attr for JSON logs.
func jsonAttr(groups []string, a slog.Attr) slog.Attr {
	if r, isRenamed := a.Value.Any().(renamed); isRenamed {
		a.Key = r.jsonKey
	}
	return Attr(groups, a)
}
