package coordination

import (
	"flag"
	"fmt"
)

// checkFlag is one occurrence of a flag such as -check or -check-http.
type checkFlag struct{ name, value string }

// checkList holds the checks of a command line in their order. All of them must pass.
type checkList []checkFlag

// addFlag defines a flag that adds a check to the list each time it is given.
func (l *checkList) addFlag(fs *flag.FlagSet, name, usage string) {
	fs.Func(name, usage+"; repeatable", func(value string) error {
		*l = append(*l, checkFlag{name, value})
		return nil
	})
}

// forEach calls do with the index of each check until a call fails. If there are several checks, the
// error names the failed check by its position, because a command or a URL can contain a secret.
func (l checkList) forEach(do func(i int) error) error {
	if len(l) == 1 {
		return do(0)
	}
	for i, check := range l {
		if err := do(i); err != nil {
			return fmt.Errorf("check %d of %d (-%s): %w", i+1, len(l), check.name, err)
		}
	}
	return nil
}
