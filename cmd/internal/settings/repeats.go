package settings

import (
	"flag"
	"fmt"
	"io"
	"slices"
)

// warnsIfRepeated reports whether a flag of one of the programs takes a single value, although a user
// can expect a second value to add to the first. Flags whose values add, such as -check and -peers,
// are not listed. Neither are plain settings such as -t, which scripts override on purpose.
func warnsIfRepeated(name string) bool {
	switch name {
	// these select files or changes
	case "glob", "user", "change", "since", "until", "from", "to", "r", "rev", "at", "time",
		"d", "snapshot", "restore", "restore-journal", "backup", "endpoints", // these select the data to read
		"dns-user", "dns-dir", "prefer", "urls", // these select services or nodes
		"unchanged-since", "restore-above", "check-secrets", "etcdflags", // these are safety checks, or can contain one
		"check-interval", "check-timeout", "check-failures", "check-start", // all health checks share these
		"reload": // only the last -reload command runs
		return true
	}
	return false
}

// Repeats returns a warning for each flag that is given several times with different values, if a user
// could wrongly expect all values to apply: see warnsIfRepeated. The warnings omit the values, which can
// contain secrets.
func Repeats(given []Setting) (warnings []string) {
	latest := make(map[string]string)
	for _, s := range given {
		earlier, isRepeated := latest[s.Flag]
		latest[s.Flag] = s.Value
		if !isRepeated || earlier == s.Value || !warnsIfRepeated(s.Flag) {
			continue
		}
		text := fmt.Sprintf("-%s is given more than once, and only its last value counts", s.Flag)
		if !slices.Contains(warnings, text) {
			warnings = append(warnings, text)
		}
	}
	return warnings
}

// RepeatsInArgs returns warnings about repeated flags in args whose earlier values are lost. fs defines
// the flags, and is not changed.
func RepeatsInArgs(fs *flag.FlagSet, args []string) []string {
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
	return Repeats(given)
}

// IsSwitch reports whether a flag needs no value.
func IsSwitch(f *flag.Flag) bool {
	b, ok := f.Value.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}
