package clientfile

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/ha/doozer/internal/text/textfile"
)

// These expressions match the names that people type for the two variables that choose a cluster. They
// apply to a name in upper case, with only its letters and digits.
var (
	likeURI  = regexp.MustCompile(`^DO+[SZ]+ER(UR[IL]S?|UIR)$`)
	likeFile = regexp.MustCompile(`^DO+[SZ]+ERCL[EI]+NTS?(F[EIL]+S?|(FILE)?PATH)$`)

	separators = regexp.MustCompile(`[^A-Z0-9]+`)
)

// MisspeltError says that the environment has a variable with almost the name of one that Doozer reads.
type MisspeltError struct{ Name, Meant string }

// Error implements error.
func (e MisspeltError) Error() string {
	return fmt.Sprintf("there is no variable %q: is it %s?", e.Name, e.Meant)
}

// checkSpelling returns a MisspeltError if a misspelt variable may have been meant to choose another
// cluster. f is the client file that would apply, or nil. The variable may also belong to a script. So it
// is harmless if a flag chooses the cluster, if the correct variable is set too, or if it names a node of f.
func (g Given) checkSpelling(f *File) error {
	if g.Addr != "" || g.Path != "" {
		return nil
	}
	for _, pair := range g.Variables {
		name, value, _ := strings.Cut(pair, "=")
		letters := separators.ReplaceAllString(strings.ToUpper(name), "")
		switch value = textfile.Value(value); {
		case value == "":
		case likeURI.MatchString(letters) && g.value(uriVariable) == "" && (f == nil || !f.listsAny(value)):
			return MisspeltError{name, uriVariable}
		case likeFile.MatchString(letters) && g.fileInVariable() == "" && value != g.value(Variable):
			return MisspeltError{name, Variable}
		}
	}
	return nil
}
