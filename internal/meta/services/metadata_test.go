package services

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

func TestParseMeta(t *testing.T) {
	for value, want := range map[string]map[string]string{
		`h:1`: nil,
		`{"Host":"h","PORT":1,"priority":1,"weight":1,"tags":[],"a":null}`: nil,
		`{"host":"h","a":"b"`:                        nil,
		"\ufeff" + `'{"host":"h","a":"\u00e9\n"}'`:   {"a": "é\n"},
		`{"host":"h","a":1.10,"b":true,"c":[1, {}]}`: {"a": "1.10", "b": "true", "c": "[1,{}]"},
		`{"host":"h","Meta":{"host":"x","meta":{}}}`: {"host": "x", "meta": "{}"},
		`{"host":"h","meta":"text","":""}`:           {"meta": "text", "": ""},
		`{"host":"h","a":"1","meta":{"a":"2"}}`:      {"a": "2"},
		"{\"\xff\":\"\xff\",\"b\":[\"\xff\"]}":       {"\uFFFD": "\uFFFD", "b": "[\"\uFFFD\"]"},
	} {
		got, err := ParseMeta([]byte(value))
		assert.Equal(t, nil, err, value)
		assert.Equal(t, want, got, value)
	}
}

func TestLimitsOfMeta(t *testing.T) {
	for _, c := range []struct {
		keys, keyBytes, valueBytes int
		fits                       bool
	}{
		{64, 128, 512, true}, // the most that Consul allows
		{256, 3, 0, true},
		{257, 3, 0, false},
		{1, 1, 64<<10 - 1, true},
		{1, 1, 64 << 10, false},
	} {
		meta := make(map[string]string)
		for i := range c.keys {
			meta[fmt.Sprintf("%0*d", c.keyBytes, i)] = strings.Repeat("x", c.valueBytes)
		}
		value, _ := json.Marshal(map[string]any{"host": "h:1", "meta": meta})
		encoded, err := FieldsOf(value, nil).MarshalVT()
		assert.Equal(t, nil, err)
		if !c.fits {
			meta = nil
		}
		got := proto.DecodeInstance(encoded)
		assert.Equal(t, "h:1", got.GetAddress(), c)
		assert.Equal(t, meta, got.Meta, c)
	}
}

func TestAddMeta(t *testing.T) {
	for value, want := range map[string]string{
		`[::1]:80`:                           `{"host":"::1","port":80,"meta":{"v":"2"}}`,
		`{"host":"h","v":1.0}`:               `{"host":"h","v":1.0,"meta":{"v":"2"}}`,
		`{"meta":{"a":1,"v":1},"host":"h"}`:  `{"host":"h","meta":{"a":"1","v":"2"}}`,
		`{"host":"h","weight":0,"meta":"x"}`: `{"host":"h","weight":0,"meta":{"meta":"x","v":"2"}}`,
	} {
		got, err := AddMeta([]byte(value), map[string]string{"v": "2"})
		assert.Equal(t, nil, err, value)
		assert.Equal(t, want, string(got))
	}
	_, err := AddMeta([]byte("no address"), map[string]string{"v": "2"})
	assert.NotEqual(t, nil, err)
	_, err = AddMeta([]byte("h:1"), map[string]string{"v": strings.Repeat("x", 70_000)})
	assert.Equal(t, ErrLargeMeta, err)
}
