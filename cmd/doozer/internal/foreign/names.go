package foreign

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/store"
)

// Names says how the paths of a source become the paths of its files. The zero value keeps them.
type Names struct {
	// Strip is "", or a path of the source such as "/app". It becomes the root of the source, and the entries
	// outside it are left out.
	Strip string
	// Escape passes each name through EscapeName.
	Escape bool
	// IsExcluded, if not nil, selects the resulting paths that the caller will not write. They need not be valid.
	IsExcluded func(path string) bool
}

// Rename returns the file's path for a path of the source. Both are "" or begin with a slash. isInside is
// false if the path lies outside n.Strip.
func (n *Names) Rename(path string) (renamed string, isInside bool) {
	rest, ok := strings.CutPrefix(path, n.Strip)
	if !ok || rest != "" && rest[0] != '/' {
		return "", false
	}
	if !n.Escape || rest == "" {
		return rest, true
	}
	var escaped strings.Builder
	for name := range strings.SplitSeq(rest[1:], "/") {
		escaped.WriteString("/" + EscapeName(name))
	}
	return escaped.String(), true
}

// check returns an error if a renamed path is invalid, and is going to be written.
func (n *Names) check(path string) error {
	if path == "" || n.IsExcluded != nil && n.IsExcluded(path) {
		return nil
	}
	return validate.Path(path, false)
}

// EscapeName returns a valid name for any text without a slash, by percent-encoding it as in a URL. It
// encodes "%" and the ASCII characters that a name cannot have. If the result is still invalid, it also
// encodes all other bytes beyond ASCII. The empty name becomes "%".
//
// Decoding restores the text, so two texts never get the same name. Repeated imports must find their
// earlier files, so the result for a text must not change.
func EscapeName(name string) string {
	if name == "" {
		return "%"
	}
	escaped := percentEncode(name, false)
	if store.CheckPath("/"+escaped) != nil {
		return percentEncode(name, true)
	}
	return escaped
}

// plainBytes are the ASCII characters that EscapeName leaves unchanged.
const plainBytes = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:@+,"

func percentEncode(name string, onlyASCII bool) string {
	encoded := make([]byte, 0, len(name))
	for _, c := range []byte(name) {
		if strings.IndexByte(plainBytes, c) >= 0 || c >= utf8.RuneSelf && !onlyASCII {
			encoded = append(encoded, c)
		} else {
			encoded = fmt.Appendf(encoded, "%%%02X", c)
		}
	}
	return string(encoded)
}

// rename applies c.names to the path of an entry, and counts the entry if it lies outside the prefix. A
// directory that contains the prefix does not count.
func (c *Contents) rename(path string) (renamed string, isInside bool) {
	renamed, isInside = c.names.Rename(path)
	if !isInside && !strings.HasPrefix(c.names.Strip, path+"/") {
		c.LeftOut.Outside++
	}
	return renamed, isInside
}
