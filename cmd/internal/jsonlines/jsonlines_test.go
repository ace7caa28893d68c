package jsonlines

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

type object struct {
	Path string `json:"path"`
	Body
}

func TestRoundTrip(t *testing.T) {
	for value, want := range map[string]string{
		"a <b>": `{"path":"/a","value":"a <b>"}`,
		"":      `{"path":"/a","value":""}`,
		"\xff":  `{"path":"/a","base64":"/w=="}`,
	} {
		var text strings.Builder
		assert.Equal(t, nil, NewEncoder(&text).Encode(object{"/a", NewBody([]byte(value))}))
		assert.Equal(t, want+"\n", text.String())
		var read object
		assert.Equal(t, nil, json.Unmarshal([]byte(text.String()), &read))
		assert.Equal(t, nil, read.Check())
		assert.Equal(t, value, string(read.Bytes()))
	}
}

func TestLifetime(t *testing.T) {
	assert.Equal(t, "set for 10m0s", SetFor(10*time.Minute))
	for event, want := range map[string]time.Duration{
		"set for 10m0s": 10 * time.Minute,
		"set":           0,
		"":              0,
		"del":           0,
		"set for ever":  0,
	} {
		assert.Equal(t, want, LifetimeOf(event), event)
	}
}

func TestCheck(t *testing.T) {
	assert.NotEqual(t, nil, new(Body).Check())
	assert.NotEqual(t, nil, (&Body{new(string), []byte{}}).Check())
}
