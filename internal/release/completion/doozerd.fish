# Completes the flags that doozerd -h lists, and otherwise file names.
complete -c doozerd -n 'string match -q -- "-*" (commandline -ct)' -a '(doozerd -h 2>&1 | sed -n "s/^  \(-[a-z-]*\).*/\1/p")'
