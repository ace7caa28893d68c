package settings

import (
	"fmt"
	"os"
	"regexp"
)

// shellWord finds what only a shell replaces in a path.
var shellWord = regexp.MustCompile(`^~|\$[A-Za-z_{]\w*}?`)

// CheckNewFolder returns an error if a folder does not exist, and its path has ~ or a variable that
// no shell has replaced. A program would create a folder of that very name, and would not find its
// data when it is started from elsewhere. A folder that exists stays in use, since it has the data.
func CheckNewFolder(path string) error {
	word := shellWord.FindString(path)
	if _, err := os.Lstat(path); word == "" || err == nil {
		return nil
	}
	return fmt.Errorf("only a shell replaces %s in %s: write the whole path, as in /var/lib/doozer", word, path)
}
