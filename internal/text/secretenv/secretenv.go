// Package secretenv names the environment variables that hold secrets, and reads them and the files
// that such variables name. The programs and the Go client read them in the same way.
package secretenv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/ha/doozer/internal/text/lazy"
	"github.com/ha/doozer/internal/text/textfile"
)

// The environment variables of the secrets, and of a user's name and secret, as in
// "deploy:6MSKHYCO…". There are no flags for them, since all users of a machine can see its command
// lines.
const (
	RWVariable   = "DOOZER_RWSECRET"
	ROVariable   = "DOOZER_ROSECRET"
	UserVariable = "DOOZER_USER"

	// MetricsVariable has the secret for metrics and health. Only nodes read it.
	MetricsVariable = "DOOZER_METRICS_SECRET"

	// These variables hold the cluster's previous secrets during a rotation.
	OldRWVariable = "DOOZER_RWSECRET_OLD"
	OldROVariable = "DOOZER_ROSECRET_OLD"
)

// Variables returns all variables that have a secret.
func Variables() []string {
	return []string{RWVariable, ROVariable, OldRWVariable, OldROVariable, UserVariable, MetricsVariable}
}

// Secret is the value of a variable. Both fields are empty if it is not set.
type Secret struct {
	Text string // the secret, without surrounding blanks, quotes or "NAME="

	// Literal is the whole line. A cluster's stored secret files can date from releases that took the
	// whole line as the secret, with its quotes or blanks. Nodes and clients therefore also accept and
	// present Literal, like the old secret during a rotation.
	Literal string
}

// fileSuffix turns a variable's name into the name of the variable that holds the path of a secret file.
const fileSuffix = "_FILE"

// Find returns the secret in a variable. If that is not set, it reads the file that is named by the
// variable with _FILE added. getenv is os.Getenv. The errors do not contain the secret.
func Find(getenv func(string) string, variable string) (s Secret, err error) {
	from := variable
	s.Literal = strings.TrimRight(getenv(variable), "\r\n")
	if s.Literal == "" {
		path := textfile.Value(getenv(variable + fileSuffix))
		if path == "" {
			return s, nil
		}
		from += fileSuffix
		if s.Literal, err = readLine(path); err != nil {
			return Secret{}, fmt.Errorf("%s: %w", from, err)
		}
	}

	// An old secret is used verbatim, since the other nodes may have taken the whole line as the secret.
	if variable == OldRWVariable || variable == OldROVariable {
		s.Text = s.Literal
	} else if s.Text, err = meantBy(variable, s.Literal); err != nil {
		return Secret{}, fmt.Errorf("%s: %w", from, err)
	}
	return s, nil
}

// readLine returns the only line of a secret file.
func readLine(path string) (string, error) {
	if err := CheckPrivate(path); err != nil {
		return "", err
	}
	text, err := textfile.Read(path)
	if err != nil {
		return "", err
	}

	line := strings.TrimRight(text, "\r\n")
	if strings.ContainsAny(line, "\r\n") {
		line = strings.TrimSpace(line) // there may be empty lines
	}
	if line == "" || strings.ContainsAny(line, "\r\n\x00") {
		return "", fmt.Errorf("%s must have one line, the secret", path)
	}
	return line, nil
}

// assignment matches the beginning of a line for a shell or an environment file.
var assignment = lazy.Regexp(`^(?:export[ \t]+)?(DOOZER_[A-Z_]+)[ \t]*=`)

// meantBy returns the secret in a line of a secret file, without blanks, quotes or a leading "NAME=".
// Such a NAME must equal variable.
func meantBy(variable, line string) (string, error) {
	text := textfile.Value(line)
	if set := assignment().FindStringSubmatch(text); set != nil {
		if set[1] != variable {
			return "", fmt.Errorf("the file sets %s, and not %s", set[1], variable)
		}
		text = textfile.Value(text[len(set[0]):])
	}
	if text == "" {
		return "", errors.New("the file has only blanks or quotes, and no secret")
	}
	return text, nil
}

// CheckPrivate returns an error if every user of the machine can use a secret file: its mode allows
// that, and so do those of all directories above it. On Windows the modes do not show that.
func CheckPrivate(path string) error {
	info, err := textfile.Stat(path)
	if err != nil {
		return err
	}
	if mode := info.Mode().Perm(); mode&0o007 != 0 && runtime.GOOS != "windows" && !isInPrivateDirectory(path) {
		return fmt.Errorf("%s is open to all users of this machine (mode %04o): type chmod o= %s, or for a secret of Kubernetes set its defaultMode to 0440",
			path, mode, path)
	}
	return nil
}

// isInPrivateDirectory reports whether a directory above a file is closed to other users. Only the path
// without symbolic links counts, since a user who knows it needs no link.
func isInPrivateDirectory(path string) bool {
	if !filepath.IsAbs(path) {
		dir, err := os.Getwd()
		if err != nil {
			return false
		}
		path = dir + "/" + path // filepath.Join would resolve ".." before the links
	}
	path, err := filepath.EvalSymlinks(path)
	for err == nil && path != filepath.Dir(path) {
		path = filepath.Dir(path)
		if info, err := os.Stat(path); err == nil && info.Mode()&0o001 == 0 {
			return true
		}
	}
	return false
}

// presentedVariables returns the variables of a client's secret. The first one that is set counts.
func presentedVariables() []string { return []string{UserVariable, RWVariable, ROVariable} }

// Presented returns the secret that a client presents: a user's secret, or else the read-write secret,
// or else the read-only secret. before is a fallback for nodes that refuse the secret: the previous
// secret during a rotation, or else Secret.Literal if it differs. Both can be "". Presented reads only
// the files that it needs.
func Presented(getenv func(string) string) (secret, before string, err error) {
	for _, variable := range presentedVariables() {
		s, err := Find(getenv, variable)
		if err != nil {
			return "", "", err
		}
		if s.Text == "" {
			continue
		}
		if variable != UserVariable {
			old, err := Find(getenv, variable+"_OLD")
			if err != nil {
				return "", "", err
			}
			before = old.Text
		}
		if before == "" && s.Literal != s.Text {
			before = s.Literal
		}
		return s.Text, before, nil
	}
	return "", "", nil
}
