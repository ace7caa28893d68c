package subcmd

import (
	"context"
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

// Completing gives completers access to the cluster, and takes their options.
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

// MaxPaths bounds how many names are looked at to tell directories from files.
const MaxPaths = 200

// TreePath returns the paths that begin with word, up to the next slash. Directories end with one.
func TreePath(c *Completing, word string) (list []string) {
	if !strings.HasPrefix(word, "/") {
		c.shell = cli.Parts
		return []string{"/"}
	}

	dir := word[:strings.LastIndex(word, "/")+1]
	c.AskCluster(func(ctx context.Context, cl *client.Client) {
		for name, err := range cl.Getdir(ctx, ParentDir(dir), client.Local()) {
			if err != nil || len(list) == MaxPaths {
				break
			}
			if path := dir + name; strings.HasPrefix(path, word) {
				list = append(list, path)
			}
		}

		for i, path := range list {
			if _, rev, err := cl.Stat(ctx, path, client.Local()); err == nil && rev == client.Dir {
				list[i] += "/"
				c.shell = cli.Parts
			}
		}
	})
	return list
}

// AskCluster calls ask if a node answers, with a context that ends after the time that a person
// waits.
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

// ParentDir returns a directory without the slash at its end.
func ParentDir(dir string) string {
	if dir == "/" {
		return dir
	}
	return strings.TrimSuffix(dir, "/")
}
