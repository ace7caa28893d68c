package settings

import (
	"fmt"
	"os"
	"regexp"
	"strings"
)

// shellWord finds what only a shell replaces in a path.
var shellWord = regexp.MustCompile(`^~|\$[A-Za-z_{]\w*}?`)

// remotePlace matches a URL, or a place as scp and rsync name it.
var remotePlace = regexp.MustCompile(`^([\w+.-]+:/+|[\w.-]+@[\w.-]+:)`)

// CheckLocal returns an error if a path looks like a place on another machine.
func CheckLocal(path string) error {
	if !remotePlace.MatchString(path) {
		return nil
	}
	return fmt.Errorf("%q names a folder on this machine, since Doozer writes to no bucket or other host: "+
		"use a local folder, and copy snapshots from there (doozer help doc/backup.md#copy-the-backup-off-site)",
		remotePlace.FindString(path)+"...") // the rest can have a password
}

// CheckNewFolder returns an error if a folder does not exist, and its path is a URL, or has ~ or a
// variable that no shell has replaced. A program would create a folder of that very name, and the
// data would not be where it is expected. A folder that exists stays in use, since it has the data.
func CheckNewFolder(path string) error {
	_, err := os.Lstat(path)
	word := shellWord.FindString(path)
	switch {
	case err == nil:
		return nil
	case word == "":
		return CheckLocal(path)
	}
	return fmt.Errorf("only a shell replaces %s in %s: write the whole path, as in /var/lib/doozer", word, path)
}

// upToComment matches a value up to what looks like a comment, and on to the next slash.
var upToComment = regexp.MustCompile(`^(.*\s[#;]|.*[#;]\s|[#;])[^/]*`)

// checkComment returns an error if a setting would create a folder with a comment in its name.
// literal is the value with its quotes, which make it a name. So does a folder that exists.
func checkComment(s Setting, literal string) error {
	named := upToComment.FindString(s.Value)
	isQuoted := strings.TrimSpace(literal) != s.Value
	if s.Flag != "data-dir" || named == "" || isQuoted {
		return nil
	}
	if _, err := os.Lstat(named); !os.IsNotExist(err) {
		return nil
	}
	return fmt.Errorf("%s: %s: there is no folder %.200q: a comment needs a line of its own, and such a name needs quotes",
		s.From, s.Flag, named)
}
