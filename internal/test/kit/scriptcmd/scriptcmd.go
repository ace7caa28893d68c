// Package scriptcmd has commands for testscript, in place of tools whose options differ between
// Linux and macOS.
package scriptcmd

import (
	"fmt"
	"os"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// Modes is the command "modes FILE...". It prints a line for each file, as in "copy 600".
func Modes(ts *testscript.TestScript, _ bool, names []string) {
	for _, name := range names {
		info, err := os.Lstat(ts.MkAbs(name))
		ts.Check(err)
		fmt.Fprintf(ts.Stdout(), "%s %o\n", name, info.Mode().Perm())
	}
}

// Timestamp is the command "timestamp FILE". It saves a time in RFC 3339 that lies between the
// changes of the commands before and after it.
func Timestamp(ts *testscript.TestScript, _ bool, args []string) {
	const margin = 20 * time.Millisecond // the times of changes are rounded
	if len(args) != 1 {
		ts.Fatalf("usage: timestamp FILE")
	}
	time.Sleep(margin)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), time.Now().UTC().AppendFormat(nil, time.RFC3339Nano), 0o600))
	time.Sleep(margin)
}
