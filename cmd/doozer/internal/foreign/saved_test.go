package foreign

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

// A dump gives the same files in each form in which people save it, or a message with the cause.
func TestDumpsAsPeopleSaveThem(t *testing.T) {
	long := strings.Repeat("é", 1<<19)
	dump := `{"path":"/a","value":"clé 😀"}` + "\n" + `{"path":"/b","value":"` + long + `"}` + "\n"
	for name, c := range map[string]struct {
		encoding   encoding.Encoding
		end, cause string
	}{
		"UTF-8":                 {unicode.UTF8, "\n", ""},
		"UTF-8 with a mark":     {unicode.UTF8BOM, "\r\n", ""},
		"UTF-16, little endian": {unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), "\r\n", ""},
		"UTF-16, big endian":    {unicode.UTF16(unicode.BigEndian, unicode.UseBOM), "\n", ""},
		"UTF-16 without a mark": {unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), "\n", "save it as UTF-8"},
		"UTF-32":                {utf32.UTF32(utf32.LittleEndian, utf32.UseBOM), "\n", "save it as UTF-8"},
		"CR":                    {unicode.UTF8, "\r", ""},
	} {
		saved, err := c.encoding.NewEncoder().String(strings.ReplaceAll(dump, "\n", c.end))
		assert.Equal(t, nil, err, name)
		got, err := Read(strings.NewReader(saved), "dump", Names{})
		if c.cause != "" {
			assert.T(t, strings.Contains(fmt.Sprint(err), c.cause), name, err)
			continue
		}
		assert.Equal(t, nil, err, name)
		assert.Equal(t, 2, len(got.Files), name)
		assert.T(t, string(got.Files[0].Value) == "clé 😀" && string(got.Files[1].Value) == long, name)
	}
}
