package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
)

var completionVerb = subcmd.Verb{
	Name: "completion", Args: "bash|zsh|fish", Min: 1, Max: 1, Connects: true, ChoosesCluster: true,
	Brief: "print a shell completion script",
	Help: `Prints a script that completes subcommands, flags and paths.

    $ doozer completion bash >/etc/bash_completion.d/doozer
    $ doozer completion zsh >"${fpath[1]}/_doozer"
    $ doozer completion fish >~/.config/fish/completions/doozer.fish

- Paths come from the cluster, if it answers within 500 ms.
- Without the package bash-completion, put "source <(doozer completion bash)"
  into ~/.bashrc.
`,
	Run:      printCompletion,
	Complete: subcmd.ByPosition(subcmd.OneOf("bash", "zsh", "fish")),
}

// printCompletion prints a script that package cobra generates. It calls "doozer __complete", which
// package cli answers.
func printCompletion(_ context.Context, inv *subcmd.Invocation, args []string) error {
	cmd := &cobra.Command{Use: "doozer"}
	switch args[0] {
	case "bash":
		inv.Out.WriteString(bashWords)
		return cmd.GenBashCompletionV2(inv.Out, true)
	case "zsh":
		return cmd.GenZshCompletion(inv.Out)
	case "fish":
		return cmd.GenFishCompletion(inv.Out, true)
	}
	return subcmd.UsageError("there is no completion for " + args[0] + ": use bash, zsh or fish")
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
