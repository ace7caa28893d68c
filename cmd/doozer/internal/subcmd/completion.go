package subcmd

import (
	"context"
	"path"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
)

// Completer returns the possible values of the next argument, after args.
type Completer func(c *Completing, args []string, word string) []string

// ByPosition returns a completer that has a function for each argument.
func ByPosition(each ...func(c *Completing, word string) []string) Completer {
	return func(c *Completing, args []string, word string) []string {
		if len(args) >= len(each) {
			return nil
		}
		return each[len(args)](c, word)
	}
}

// OneOf completes an argument that is one of some words.
func OneOf(words ...string) func(*Completing, string) []string {
	return func(*Completing, string) []string { return words }
}

// LocalFile completes the name of a file of this machine.
func LocalFile(c *Completing, _ string) []string {
	c.shell = cli.Files
	return nil
}

// Completing is the state of one shell completion. It gives completers access to the cluster, and
// records how the shell should treat their results.
type Completing struct {
	inv   *Invocation
	shell cli.Completion // what the shell does with the values
}

// cliCompleter returns the verb's completer in the form of package cli.
func (v *Verb) cliCompleter(inv *Invocation) cli.Completer {
	complete := v.Complete
	if complete == nil {
		complete = ByPosition(TreePath)
	}
	return func(args []string, word string) ([]string, cli.Completion) {
		if v.Max == 0 {
			return nil, cli.Words
		}
		c := &Completing{inv, cli.Words}
		list := complete(c, args, word)
		return list, c.shell
	}
}

// TreePath returns the paths that begin with word, up to the next slash. Directories end with one.
func TreePath(c *Completing, word string) (list []string) {
	if !strings.HasPrefix(word, "/") {
		c.shell = cli.Parts
		return []string{"/"}
	}

	dir, prefix := path.Split(word)
	c.AskCluster(func(ctx context.Context, cl *client.Client) {
		for _, name := range NamesIn(ctx, cl, TrimSlash(dir), prefix) {
			list = append(list, dir+name)
		}
		if len(list) == 0 {
			return
		}

		isFile := make(map[string]bool)
		for f, err := range cl.WalkInfo(ctx, word+"*", client.Local()) {
			if err != nil { // any name may be a directory, so offer the names as partial words
				c.shell = cli.Parts
				return
			}
			isFile[f.Path] = true
		}
		for i := range list {
			if !isFile[list[i]] {
				list[i] += "/"
				c.shell = cli.Parts
			}
		}
	})
	return list
}

// BarePath completes a path in the tree, for an argument that must not end with a slash. So it appends
// none to a directory: the user types one to descend.
func BarePath(c *Completing, word string) []string {
	list := TreePath(c, word)
	for i := range list {
		list[i] = TrimSlash(list[i])
	}
	return list
}

// NamesIn returns all names in a directory that have a prefix, or none after an error. A partial list
// would be harmful: the shell inserts the names' common prefix, which could then be too long.
func NamesIn(ctx context.Context, cl *client.Client, dir, prefix string) (names []string) {
	for name, err := range cl.Getdir(ctx, dir, client.Local()) {
		switch {
		case err != nil:
			return nil
		case strings.HasPrefix(name, prefix):
			names = append(names, name)
		case name > prefix: // the names are sorted, so no later one matches
			return names
		}
	}
	return names
}

// AskCluster calls ask if a node answers, with a context that ends after Timeouts.Completion.
func (c *Completing) AskCluster(ask func(context.Context, *client.Client)) {
	ctx, cancel := context.WithTimeout(context.Background(), c.inv.Timeouts.Completion)
	defer cancel()
	if c.inv.ChooseCluster() != nil {
		return
	}
	if cl, err := DialCluster(ctx, c.inv.ClientConfig(false), c.inv.Addr); err == nil {
		defer cl.Close()
		ask(ctx, cl)
	}
}
