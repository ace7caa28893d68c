package settings

import (
	"flag"
	"slices"
)

// alias is the value of a flag that is an earlier name of another one.
type alias struct {
	fs   *flag.FlagSet
	name string
}

// Set sets the flag that the alias stands for, which then counts as given.
func (a alias) Set(text string) error { return a.fs.Set(a.name, text) }

func (alias) String() string { return "" }

// AddNodeAliases adds the earlier names of doozerd's settings, for the flags that fs has.
func AddNodeAliases(fs *flag.FlagSet) {
	for _, r := range nodeRows() {
		if r.Alias != "" && fs.Lookup(r.Name) != nil {
			fs.Var(alias{fs, r.Name}, r.Alias, "alias of -"+r.Name)
		}
	}
}

// MainName returns the name of a flag, or for an alias that of the flag which it sets.
func MainName(f *flag.Flag) string {
	a, ok := f.Value.(alias)
	if ok {
		return a.name
	}
	return f.Name
}

// dropShadowed drops the environment variable of an alias if the variable of the main name is set too.
// The main name wins because variables have no order, and a container inherits some from its image.
func (p Places) dropShadowed(found []Setting) []Setting {
	isMain := func(s Setting) bool { return s.From == p.Prefix+variableName(s.Flag) }
	hasMain := make(map[string]bool)
	for _, s := range found {
		hasMain[s.Flag] = hasMain[s.Flag] || isMain(s)
	}
	return slices.DeleteFunc(found, func(s Setting) bool { return hasMain[s.Flag] && !isMain(s) })
}
