package subcmd

import (
	"strings"

	"github.com/ha/doozer/client"
)

// This file handles trailing slashes. "/dir/" normally means the directory, since shell completion
// writes it that way. Commands that destroy files without asking, or take a lock, refuse the slash,
// because it may come from "/app/$UNSET". For the target of a copy or a move, see undo.TargetOf.

// TrimSlash returns a directory without its final slash. The root stays "/".
func TrimSlash(dir string) string {
	if dir == "/" {
		return dir
	}
	return strings.TrimSuffix(dir, "/")
}

// DirToChange removes the final slash from a directory whose files a verb deletes or overwrites. If the
// verb does not ask for confirmation, that slash is an error, because it may come from "/app/$UNSET".
// BarePath is the shell completer for such an argument.
func DirToChange(arg string, isUnasked bool) (string, error) {
	dir := TrimSlash(arg)
	if dir != arg && isUnasked {
		return "", ErrorLike(client.ErrBadPath, "%.100q ends with a slash: is a variable not set? "+
			"If you mean the whole directory, leave out the slash", arg)
	}
	return dir, nil
}

// GlobOf returns an argument as a glob. A directory with a final slash stands for all its files, except
// that "/" is returned unchanged.
func GlobOf(arg string) string {
	if TrimSlash(arg) != arg {
		return arg + "**"
	}
	return arg
}

// GlobArg returns the only argument as a glob, or the glob that matches every file.
func GlobArg(args []string) string { return GlobOf(ArgOr(args, 0, "/**")) }
