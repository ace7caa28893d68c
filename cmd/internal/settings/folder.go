package settings

import (
	"fmt"
	"os"
	"strings"

	"github.com/ha/doozer/internal/text/lazy"
)

// shellWord matches the parts of a path that only a shell expands: ~ and variables.
var shellWord = lazy.Regexp(`^~|\$[A-Za-z_{]\w*}?`)

// remotePlace matches the start of a URL, or user@host: as in scp and rsync.
var remotePlace = lazy.Regexp(`^([\w+.-]+:/+|[\w.-]+@[\w.-]+:)`)

// CheckLocal returns an error if a path looks like a URL or a path on another machine.
func CheckLocal(path string) error {
	if !remotePlace().MatchString(path) {
		return nil
	}
	return fmt.Errorf("%q is treated as a path on this machine, since Doozer writes to no bucket or other host: "+
		"use a local directory, and copy snapshots from there (doozer help doc/backup.md#copy-the-backup-off-site)",
		remotePlace().FindString(path)+"...") // the rest of the path can contain a password
}

// CheckNewFolder returns an error if a local directory does not exist, and its path is a URL, or has a ~
// or a variable that no shell has expanded. The program would create a directory with that literal name,
// and the data would not be where it is expected. An existing directory is accepted, since it has the
// data.
func CheckNewFolder(path string) error {
	_, err := os.Lstat(path)
	word := shellWord().FindString(path)
	switch {
	case err == nil:
		return nil
	case word == "":
		return CheckLocal(path)
	}
	return fmt.Errorf("only a shell replaces %s in %s: write the whole path, as in /var/lib/doozer", word, path)
}

// upToComment matches a path up to the end of the component in which a comment seems to begin:
// "/data # old" in "/data # old/x".
var upToComment = lazy.Regexp(`^(.*\s[#;]|.*[#;]\s|[#;])[^/]*`)

// checkComment returns an error if data-dir would create a directory with a trailing comment in its
// name. The name is accepted if it is quoted, or if the directory exists. literal is the value as
// written, including any quotes.
func checkComment(s Setting, literal string) error {
	named := upToComment().FindString(s.Value)
	isQuoted := strings.TrimSpace(literal) != s.Value
	if s.Flag != "data-dir" || named == "" || isQuoted {
		return nil
	}
	if _, err := os.Lstat(named); !os.IsNotExist(err) {
		return nil
	}
	return fmt.Errorf("%s: %s: there is no directory %.200q: a comment needs a line of its own. "+
		"If this is the directory's name, put it in quotes",
		s.From, s.Flag, named)
}
