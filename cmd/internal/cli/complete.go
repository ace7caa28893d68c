package cli

import (
	"flag"
	"fmt"
	"strings"
)

// Completer returns the shell completions for the argument that follows args. The caller drops the
// candidates that do not begin with word.
type Completer func(args []string, word string) ([]string, Completion)

// Completion tells the shell what to do. The numbers are those of the scripts that package cobra
// generates.
type Completion int

const (
	Files Completion = 0 // offer the files of this machine
	Words Completion = 4 // offer the completer's candidates as whole words
	Parts Completion = 6 // offer the candidates as prefixes, so add no space after them
)

// A shell's completion script passes one of these as the first argument, to get candidates with or
// without descriptions.
const (
	completeName  = "__complete"
	completeBrief = "__completeNoDesc"
)

// IsCompletion reports whether a shell's completion script has called the program.
func IsCompletion(args []string) bool {
	return len(args) > 1 && (args[0] == completeName || args[0] == completeBrief)
}

// PrintCompletions answers a shell's completion script. The last of args is the word to complete. Errors
// print nothing.
func (p *Program) PrintCompletions(args []string) error {
	typed, word := args[1:len(args)-1], args[len(args)-1]
	l := &line{p: p}
	if l.takeArgs(typed) != nil {
		return nil
	}

	items, completion, err := l.completeWord(word)
	if err != nil {
		return nil
	}

	for _, it := range items {
		if it.Text != "" && args[0] == completeName {
			it.Name += "\t" + it.Text
		}
		fmt.Fprintln(p.Out, it.Name)
	}
	_, err = fmt.Fprintf(p.Out, ":%d\n", completion)
	return err
}

func (l *line) completeWord(word string) ([]Item, Completion, error) {
	if l.command != nil || l.commandIsNext() {
		return nil, Files, nil
	}
	v := new(Verb)
	flags := []*flag.FlagSet{l.p.Flags}
	if len(l.words) > 0 {
		if v = l.p.LookupVerb(l.words[0]); v == nil {
			return nil, Files, l.p.unknownVerb(l.words[0])
		}
		flags = append(flags, v.Flags)
	}

	if l.pending == "" && strings.HasPrefix(word, "-") {
		name, value, given := strings.Cut(word, "=")
		if !given {
			return flagsLike(word, flags), Words, nil
		}
		l.pending, word = strings.TrimLeft(name, "-"), value
	}

	switch {
	case l.pending != "":
		list, completion := valuesOf(l.pending, flags)
		return itemsWithPrefix(list, word), completion, nil
	case len(l.words) == 0:
		return l.p.verbsLike(word), Words, nil
	case v.Complete == nil:
		return nil, Files, nil
	}

	if err := l.setFlags(v); err != nil { // v.Complete needs flags such as -a to reach the cluster
		return nil, Files, err
	}
	list, completion := v.Complete(l.words[1:], word)
	return itemsWithPrefix(list, word), completion, nil
}

func (p *Program) verbsLike(word string) (items []Item) {
	for _, v := range p.allVerbs() {
		if v.Name != manName && strings.HasPrefix(v.Name, word) {
			items = append(items, Item{v.Name, v.Brief})
		}
	}
	return items
}

// flagsLike returns the flags that begin with word. Each has as many leading dashes as word.
func flagsLike(word string, sets []*flag.FlagSet) (items []Item) {
	prefix := strings.TrimLeft(word, "-")
	dashes := word[:len(word)-len(prefix)]
	for _, fs := range sets {
		visitListed(fs, func(f *flag.Flag) {
			if strings.HasPrefix(f.Name, prefix) {
				items = append(items, Item{dashes + f.Name, flagItem(f).Text})
			}
		})
	}
	return items
}

// valuesOf returns the completions for a flag's value: its allowed values if it lists them, and
// otherwise local files.
func valuesOf(name string, sets []*flag.FlagSet) ([]string, Completion) {
	for _, fs := range sets {
		if f := fs.Lookup(name); f != nil {
			if list, ok := f.Value.(interface{ Values() []string }); ok {
				return list.Values(), Words
			}
		}
	}
	return nil, Files
}

func itemsWithPrefix(list []string, word string) (items []Item) {
	for _, w := range list {
		if strings.HasPrefix(w, word) {
			items = append(items, Item{Name: w})
		}
	}
	return items
}
