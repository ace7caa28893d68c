package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
)

var completionVerb = verb{
	name: "completion", args: "bash|zsh|fish", min: 1, max: 1, connects: true, choosesCluster: true,
	brief: "print a shell completion script",
	help: `Prints a script that completes subcommands, flags and paths.

    $ doozer completion bash >/etc/bash_completion.d/doozer
    $ doozer completion zsh >"${fpath[1]}/_doozer"
    $ doozer completion fish >~/.config/fish/completions/doozer.fish

- Paths come from the cluster, if it answers within 500 ms.
- Without the package bash-completion, put "source <(doozer completion bash)"
  into ~/.bashrc.
`,
	run:      printCompletion,
	complete: byPosition(oneOf("bash", "zsh", "fish")),
}

// printCompletion prints a script that package cobra generates. It calls "doozer __complete", which
// package cli answers.
func printCompletion(_ context.Context, inv *invocation, args []string) error {
	cmd := &cobra.Command{Use: "doozer"}
	switch args[0] {
	case "bash":
		inv.out.WriteString(bashWords)
		return cmd.GenBashCompletionV2(inv.out, true)
	case "zsh":
		return cmd.GenZshCompletion(inv.out)
	case "fish":
		return cmd.GenFishCompletion(inv.out, true)
	}
	return usageError("there is no completion for " + args[0] + ": bash, zsh or fish")
}

// bashWords is printed before the script for bash. It replaces the functions of the package
// bash-completion that the script needs, if that is not installed. The words of a line are
// separated by blanks; bash itself also separates them at : and =. So bash completes only the part
// of a word after its last colon.
const bashWords = `declare -F _get_comp_words_by_ref >/dev/null || _get_comp_words_by_ref()
{
    local rest=$COMP_LINE i blank
    words=() cword=0
    for ((i = 0; i < ${#COMP_WORDS[@]}; i++)); do
        blank=${rest%%[^[:blank:]]*}
        rest=${rest#"$blank"}
        rest=${rest#"${COMP_WORDS[i]}"}
        if [[ $i == 0 || -n $blank ]]; then
            words[${#words[@]}]=${COMP_WORDS[i]}
        else
            words[${#words[@]} - 1]+=${COMP_WORDS[i]}
        fi
        if [[ $i == "$COMP_CWORD" ]]; then
            cword=$((${#words[@]} - 1))
        fi
    done
    cur=${words[cword]} prev=
    if ((cword > 0)); then
        prev=${words[cword - 1]}
    fi
}

declare -F __ltrim_colon_completions >/dev/null || __ltrim_colon_completions()
{
    local front=${1%"${1##*:}"} i
    if [[ -n $front && $COMP_WORDBREAKS == *:* ]]; then
        for ((i = 0; i < ${#COMPREPLY[@]}; i++)); do
            COMPREPLY[i]=${COMPREPLY[i]#"$front"}
        done
    fi
}

`

// completer returns the possible values of the next argument, after args.
type completer func(c *completing, args []string, word string) []string

// byPosition returns a completer that has a function for each argument.
func byPosition(each ...func(c *completing, word string) []string) completer {
	return func(c *completing, args []string, word string) []string {
		if len(args) >= len(each) {
			return nil
		}
		return each[len(args)](c, word)
	}
}

// oneOf completes an argument that is one of some words.
func oneOf(words ...string) func(*completing, string) []string {
	return func(*completing, string) []string { return words }
}

// localFile completes the name of a file of this machine.
func localFile(c *completing, _ string) []string {
	c.shell = cli.Files
	return nil
}

// completing gives completers access to the cluster, and takes their options.
type completing struct {
	inv   *invocation
	shell cli.Completion // what the shell does with the values
}

// cliCompleter returns the verb's completer in the form of package cli.
func (v *verb) cliCompleter(inv *invocation) cli.Completer {
	complete := v.complete
	if complete == nil {
		complete = byPosition(treePath)
	}
	return func(args []string, word string) ([]string, cli.Completion) {
		if v.max == 0 {
			return nil, cli.Words
		}
		c := &completing{inv, cli.Words}
		list := complete(c, args, word)
		return list, c.shell
	}
}

// maxPaths bounds how many names are looked at to tell directories from files.
const maxPaths = 200

// treePath returns the paths that begin with word, up to the next slash. Directories end with one.
func treePath(c *completing, word string) (list []string) {
	if !strings.HasPrefix(word, "/") {
		c.shell = cli.Parts
		return []string{"/"}
	}

	dir := word[:strings.LastIndex(word, "/")+1]
	c.askCluster(func(ctx context.Context, cl *client.Client) {
		for name, err := range cl.Getdir(ctx, parentDir(dir), client.Local()) {
			if err != nil || len(list) == maxPaths {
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

// askCluster calls ask if a node answers, with a context that ends after the time that a person
// waits.
func (c *completing) askCluster(ask func(context.Context, *client.Client)) {
	ctx, cancel := context.WithTimeout(context.Background(), c.inv.timeouts.completion)
	defer cancel()
	if c.inv.chooseCluster() != nil {
		return
	}
	if cl, err := dialCluster(ctx, c.inv.clientConfig(false), c.inv.addr); err == nil {
		defer cl.Close()
		ask(ctx, cl)
	}
}

// completeSlot returns the names of all slots, and the ids of the nodes in them.
func (c *completing) completeSlot() (list []string) {
	c.askCluster(func(ctx context.Context, cl *client.Client) {
		for f, err := range cl.Walk(ctx, ctl.Slots+"/*", client.Local()) {
			if err != nil || len(list) >= maxPaths {
				break
			}
			list = append(list, strings.TrimPrefix(f.Path, ctl.Slots+"/"))
			if id := string(f.Value); isID(id) {
				list = append(list, id)
			}
		}
	})
	return list
}

// parentDir returns a directory without the slash at its end.
func parentDir(dir string) string {
	if dir == "/" {
		return dir
	}
	return strings.TrimSuffix(dir, "/")
}
