// Package lazy compiles regular expressions at their first use. A script starts doozer once for each
// command, and a process uses few of its expressions: compiling all of them would delay each start by
// milliseconds.
package lazy

import (
	"regexp"
	"sync"
)

// Regexp returns a function that returns the compiled expression. Its first call panics if expr is
// invalid. The test of this package therefore compiles the argument of each call of Regexp in the repository,
// which has to be a constant.
func Regexp(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}
