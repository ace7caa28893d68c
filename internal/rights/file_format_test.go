package rights

import (
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

// These files are stored in journals and backups. Never change a text, or the permissions that it gives.
func TestUsersKeepTheirReleasedFormats(t *testing.T) {
	b := newTable(t)
	b.raiseFormat()
	b.set("@shop", "write /shop/**\nnone /shop/keys/**\n")
	b.set("@audit", "read /**\n")
	b.set("@oncall", "monitor\nwrite /jobs/**\n")
	for text, want := range map[string]string{
		// Format 1: the last group with a matching rule decides.
		"@shop\n@audit\n": "read read read false",
		"@audit\n@shop\n": "write none read false",
		// Format 2.
		"groups add up\n@shop\n@audit\n":                              "write none read false",
		"groups add up\n@shop\n@audit\nread /shop/keys/pay\n":         "write read read false",
		"groups add up\n@oncall until 2030-01-31T18:00:00Z\n@audit\n": "read read write true",
		"@oncall until 2030-01-31T18:00:00Z\n@audit\n":                "read read read true",
		"monitor\n": "none none none true",
	} {
		assert.Equal(t, 0, len(b.set("u", text)), text)
		u := UserIn(b.st.View(), "u")
		got := fmt.Sprint(u.rightFor("/shop/title"), u.rightFor("/shop/keys/pay"), u.rightFor("/jobs/a"), u.IsMonitor())
		assert.Equal(t, want, got, text)
		assert.Equal(t, text, string(u.Text()))
	}
}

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
