package rights

import (
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

func TestLinesOfNewFormat(t *testing.T) {
	const text = "groups add up\n@a until 2030-01-31T18:00:00Z\n@b\nmonitor\nread /a\n"
	u, end := parse(t, text), time.Date(2030, 1, 31, 18, 0, 0, 0, time.UTC)
	assert.Equal(t, text, string(u.At(end.Add(-1)).Text()))
	assert.Equal(t, "@b\nmonitor\nread /a\n", string(u.At(end).Text()))
	assert.Equal(t, text, string(u.Text()))

	for text, want := range map[string]bool{
		"groups add up": true, " monitor ": true, "@a until 2030-01-31T19:00:00+01:00": true,
		"@a\n@b\nread /monitor": false, "monitor\ninvalid": false,
	} {
		assert.Equal(t, want, HasNewFormat("u", []byte(text)), text)
	}

	for text, want := range map[string]string{
		"monitor all":                       `unexpected "all" after the word monitor`,
		"@a until 8h":                       `"8h" is not a time such as`,
		"@a until 0001-01-01T00:00:00Z":     "is not a time such as",
		"@a\n@a until 2030-01-31T18:00:00Z": "listed twice",
		"@a until 2030-01-31T18:00:00Z\n@a": "listed twice",
	} {
		_, err := Parse("u", []byte(text))
		require.Contains(t, fmt.Sprint(err), want)
	}
}
