package ctl

import "strings"

// A note is a file below Dir about a path outside of it: a health report, a drain mark, a deletion
// mark, or the link of one of these. Notes and links count towards the quota of that path.

// noteDirs are the directories in which <dir>/<path> is a note about /<path>.
var noteDirs = [...]string{Unhealthy, Drained, Deletions}

// Described returns the path outside of Dir that a link or a note is about. For other paths it returns
// "".
func Described(path string) (described string, isNote bool) {
	described, isLink := cutDir(path, Links)
	if isLink && !Contains(described) {
		return described, false
	}
	for _, dir := range noteDirs {
		if about, ok := cutDir(described, dir); ok && !Contains(about) {
			return about, true
		}
	}
	return "", false
}

// NoteDirsOf returns the directories that have the notes about the paths below dir, which is not the
// root.
func NoteDirsOf(dir string) (dirs []string) {
	for _, notes := range noteDirs {
		dirs = append(dirs, notes+dir, Links+notes+dir)
	}
	return dirs
}

// Linked returns the file that the link at path belongs to. If path is not below Links, it returns path.
func Linked(path string) string {
	file, _ := cutDir(path, Links)
	return file
}

// cutDir returns path without the prefix dir, if path lies below dir. Otherwise it returns path.
func cutDir(path, dir string) (rest string, ok bool) {
	if rest, ok = strings.CutPrefix(path, dir); ok && strings.HasPrefix(rest, "/") {
		return rest, true
	}
	return path, false
}
