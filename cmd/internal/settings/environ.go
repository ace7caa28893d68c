package settings

import (
	"os"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/internal/text/variables"
)

// CleanEnviron normalizes the environment variables that all programs share: see textfile.Value. From
// secrets it removes only line ends, because package secretenv parses them.
func CleanEnviron() error {
	read := variables.Settings()
	for _, pair := range os.Environ() {
		name, value, _ := strings.Cut(pair, "=")
		tidy := strings.TrimRight(value, "\r\n")
		if slices.Contains(read, name) && !slices.Contains(secretenv.Variables(), name) {
			tidy = textfile.Value(value)
		}
		if tidy != value && strings.HasPrefix(name, "DOOZER") {
			if err := os.Setenv(name, tidy); err != nil {
				return err
			}
		}
	}
	return nil
}
