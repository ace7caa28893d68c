package settings

import (
	"flag"
	"fmt"
	"io"
)

// refusesRepeat reports whether a flag of one of the programs takes a single value, although a user
// can expect a second value to add to the first. Flags whose values add, such as -check and -peers,
// are not listed. Neither are plain settings such as -t, which scripts override on purpose.
func refusesRepeat(name string) bool {
	switch name {
	// these select files or changes
	case "glob", "strip", "user", "change", "since", "until", "from", "to", "r", "rev", "at", "time",
		"d", "snapshot", "restore", "restore-journal", "backup", "endpoints", // these select the data to read
		"dns-user", "dns-dir", "prefer", "urls", // these select services or nodes
		"unchanged-since", "restore-above", "check-secrets", "etcdflags", // these are safety checks, or can contain one
		"check-interval", "check-timeout", "check-failures", "check-start", // all health checks share these
		"reload": // the command of a template
		return true
	}
	return false
}

// CheckRepeats returns an error if a flag is given several times with different values, and a user could
// expect all values to apply: see refusesRepeat. The error omits the values, which can contain secrets.
func CheckRepeats(given []Setting) error {
	values := make(map[string]string)
	for _, s := range given {
		if earlier, isRepeated := values[s.Flag]; isRepeated && earlier != s.Value && refusesRepeat(s.Flag) {
			return fmt.Errorf("-%s is given more than once, but takes one value", s.Flag)
		}
		values[s.Flag] = s.Value
	}
	return nil
}

// CheckRepeatsInArgs is CheckRepeats for a command line. fs defines the flags, and is not changed.
func CheckRepeatsInArgs(fs *flag.FlagSet, args []string) error {
	var given []Setting
	recorder := new(flag.FlagSet)
	recorder.SetOutput(io.Discard)
	fs.VisitAll(func(f *flag.Flag) {
		define := recorder.Func
		if IsSwitch(f) {
			define = recorder.BoolFunc
		}
		define(f.Name, "", func(value string) error {
			given = append(given, Setting{Flag: MainName(f), Value: value})
			return nil
		})
	})
	_ = recorder.Parse(args) // the caller gets the same error from fs
	return CheckRepeats(given)
}

// IsSwitch reports whether a flag needs no value.
func IsSwitch(f *flag.Flag) bool {
	b, ok := f.Value.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}
