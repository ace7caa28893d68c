package secrets

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/ha/doozer/internal/text/lazy"
	"github.com/ha/doozer/internal/text/textfile"
)

// UnitFile is the EnvironmentFile from which Doozer's packaged systemd services get their secrets.
const UnitFile = "/etc/doozer/secrets"

// firstSecretHint is appended to each error about a line that systemd would ignore in the file of
// secrets. The faulty line may have been ignored since the first start, and a node that now gets a
// secret cannot join nodes without one.
const firstSecretHint = `If the cluster has run without a secret so far, also add "open-writes = true" to ` +
	"/etc/doozer/doozerd.conf, restart the nodes one by one, give the secret to the clients, and then remove " +
	"that line and restart the nodes again"

// CheckUnitFile returns an error if systemd would ignore a line of an EnvironmentFile. systemd
// starts a service in spite of such a line, and a node without its secrets is open to all. A
// missing file is no error. It also checks that lines set the secrets that they seem to. No
// message contains the text of the file.
func CheckUnitFile(path string, warn func(text string)) error {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("the file with the secrets: %w", err)
	}
	return CheckUnitText(path, string(text), warn)
}

// CheckUnitText returns an error if systemd would ignore a line of text, the content of an
// EnvironmentFile, and checks that lines set the secrets that they seem to. path appears only in
// the messages.
func CheckUnitText(path, text string, warn func(text string)) error {
	if line, fault := findIgnoredLine(text); fault != "" {
		return fmt.Errorf("%s:%d: %s. %s", path, line, fault, firstSecretHint)
	}
	return checkSecretLines(path, text, warn)
}

const (
	byteOrderMark = "\ufeff"
	lineForm      = "write each line as in DOOZER_RWSECRET=<secret>"

	// mayBeLogged is added to errors, because systemd logs each assignment that it refuses.
	mayBeLogged = "systemd may have logged the line, so choose a new secret"
)

var (
	variableName = lazy.Regexp(`^[A-Za-z_][A-Za-z0-9_]*$`)
	exported     = lazy.Regexp(`^export[ \t]`)
	escaped      = lazy.Regexp(`\\.`) // matches an escape sequence within double quotes

	// laterVariable finds a variable that has become a part of another one's value.
	laterVariable = lazy.Regexp(`\s(DOOZER_[A-Z_]+)[ \t]*=`)

	// innerSecret finds the assignment of a secret in a value, as in the Environment= of a unit.
	innerSecret = lazy.Regexp(`\b(DOOZER_[A-Z_]*(?:SECRET|USER)[A-Z_]*)[ \t]*=`)
)

// findIgnoredLine returns the first line that systemd would not read as its author meant it, and
// what to do. It follows "EnvironmentFile=" in systemd.exec(5). fault is "" if there is none.
func findIgnoredLine(text string) (line int, fault string) {
	if strings.ContainsRune(text, 0) {
		return 1, "systemd ignores a file in UTF-16, or with a zero byte: save it as UTF-8 without a byte order mark"
	}
	lines := textfile.Lines(text)
	for i := 0; i < len(lines); {
		entry := firstEntry(lines[i:])
		if fault := faultOfEntry(strings.Join(entry, "\n")); fault != "" {
			return i + 1, fault
		}
		i += len(entry)
	}
	return 0, ""
}

// firstEntry returns the first line with those that continue it: after a backslash at the end, or
// within quotes. Before version 254, systemd also continues a comment after a backslash.
func firstEntry(lines []string) []string {
	_, value, _ := strings.Cut(lines[0], "=")
	value = strings.TrimLeft(value, " \t")
	quote := ""
	if !isComment(lines[0]) && (strings.HasPrefix(value, `"`) || strings.HasPrefix(value, "'")) {
		quote, value = value[:1], value[1:]
	}
	for n, rest := 1, value; n < len(lines); n, rest = n+1, lines[n] {
		if quote == `"` {
			rest = escaped().ReplaceAllString(rest, "")
		}
		if strings.Contains(rest, quote) {
			quote = ""
		}
		last := lines[n-1]
		if backslashes := len(last) - len(strings.TrimRight(last, `\`)); quote == "" && backslashes%2 == 0 {
			return lines[:n]
		}
	}
	return lines
}

// isComment reports whether a line is a comment. systemd skips one behind a byte order mark, too.
func isComment(line string) bool {
	line = strings.TrimLeft(strings.TrimPrefix(line, byteOrderMark), " \t")
	return line == "" || line[0] == '#' || line[0] == ';'
}

// faultOfEntry says what is wrong with a comment or an assignment, or returns "".
func faultOfEntry(entry string) string {
	first, continued, _ := strings.Cut(entry, "\n")
	if isComment(first) {
		if laterVariable().MatchString("\n" + continued) {
			return "the backslash at the end of this comment makes systemd ignore the next line: remove it"
		}
		return ""
	}

	name, value, assigns := strings.Cut(entry, "=")
	name = strings.Trim(name, " \t")
	inner := innerSecret().FindStringSubmatch(value)
	switch later := laterVariable().FindStringSubmatch(value); {
	case !assigns:
		return `systemd ignores a line without "=": ` + lineForm
	case strings.HasPrefix(name, byteOrderMark):
		return "systemd ignores a line that begins with a byte order mark: save the file as UTF-8 without one. " +
			mayBeLogged
	case exported().MatchString(name):
		return `systemd ignores a line that begins with "export": ` + lineForm + ". " + mayBeLogged
	case !variableName().MatchString(name):
		return `systemd ignores this line, since the text before "=" is not the name of a variable: ` + lineForm +
			". " + mayBeLogged
	case !utf8.ValidString(value):
		return "systemd ignores the whole file, since this line is not UTF-8: save the file as UTF-8"
	case later != nil:
		return "systemd takes " + later[1] + " for a part of the value of " + name +
			": give each variable a line of its own, and close all quotes"
	case inner != nil && inner[1] != name:
		return "this line sets a variable called " + name + ", and not " + inner[1] + ": " + lineForm
	}
	return ""
}
