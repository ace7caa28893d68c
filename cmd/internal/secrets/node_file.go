package secrets

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
)

// IsSet reports whether the environment has a secret, or names its file.
func IsSet(variable string) bool { return os.Getenv(variable)+os.Getenv(variable+"_FILE") != "" }

// LoadFile adds the variables of a file like UnitFile to the environment, for a node that no service
// manager starts. Secrets in the environment take precedence.
func LoadFile(path string) error {
	text, err := textfile.Read(path)
	if err == nil {
		err = secretenv.CheckPrivate(path)
	}
	if err != nil {
		return err
	}
	line, fault := findIgnoredLine(text)
	if fault != "" {
		return fmt.Errorf("%s:%d: %s", path, line, fault)
	}
	fields, err := textfile.Fields(path, text)
	if err != nil {
		return err
	}

	for _, f := range slices.Backward(fields) { // if a variable is set twice, the last line wins
		if IsSet(strings.TrimSuffix(f.Name, "_FILE")) {
			continue
		}
		err = os.Setenv(f.Name, f.Value)
		if err != nil {
			return fmt.Errorf("%s:%d: %w", path, f.Line, err)
		}
	}
	if !IsSet(secretenv.RWVariable) {
		return fmt.Errorf("%s does not set %s, so the node would be open to all", path, secretenv.RWVariable)
	}
	return nil
}
