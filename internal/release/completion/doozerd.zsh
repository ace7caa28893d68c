#compdef doozerd
# Completes the flags that doozerd -h lists, and otherwise file names.
if [[ $PREFIX == -* ]]; then
	compadd -- ${(f)"$(doozerd -h 2>&1 | sed -n 's/^  \(-[a-z-]*\).*/\1/p')"}
else
	_files
fi
