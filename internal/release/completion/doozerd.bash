# Completes the flags that doozerd -h lists, and otherwise file names.
_doozerd() {
	COMPREPLY=()
	[[ $2 != -* ]] || mapfile -t COMPREPLY < <(compgen -W "$(doozerd -h 2>&1 | sed -n 's/^  \(-[a-z-]*\).*/\1/p')" -- "$2")
}
complete -o default -F _doozerd doozerd
