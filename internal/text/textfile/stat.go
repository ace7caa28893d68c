package textfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
)

// contentPattern matches a secret or a file's content that was given instead of a path, a common mistake
// in CI variables: several lines, a file on one line or in base64, or a generated secret.
const contentPattern = `\S\s*[\r\n]\s*\S|-----BEGIN|(?i:secret)\w* *=|^[A-Za-z0-9+][A-Za-z0-9+/=]{63,}\s*$|` +
	`^([^/:]+:)?[A-Z2-7]{26,}\s*$`

// Stat is like os.Stat. Its error does not quote a path that may be a secret.
func Stat(path string) (fs.FileInfo, error) {
	info, err := os.Stat(path)
	if err != nil && regexp.MustCompile(contentPattern).MatchString(path) {
		err = fmt.Errorf("a path is needed, but this looks like a secret or the content of a file: %w", errors.Unwrap(err))
	}
	return info, err
}
