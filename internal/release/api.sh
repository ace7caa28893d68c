#!/bin/sh
# Compares the exported Go names with those of a released commit. Fails if a program that compiled
# with that commit might not compile now.
#
# Usage: api.sh COMMIT
set -e
if ! git cat-file -e "$1^{commit}" 2>/dev/null; then
	echo "$0: this clone lacks commit $1 (git fetch --unshallow)" >&2
	[ -z "$NO_SKIP" ] || exit 1
	printf 'a clone with commit %s\tmake api\n' "$1" >>"${SKIPPED_TESTS:-/dev/null}"
	exit
fi
tool=golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
git archive "$1" | tar -x -C "$dir" --exclude '*_test.go' # no program can import a folder of tests
GOBIN=$dir/bin go install "$tool"
(cd "$dir" && bin/apidiff -m -w exported github.com/ha/doozer) >"$dir/log" 2>&1 || { cat "$dir/log"; exit 1; }
changes=$("$dir/bin/apidiff" -m -incompatible "$dir/exported" github.com/ha/doozer 2>"$dir/log") || { cat "$dir/log"; exit 1; }

# store.Format means "the highest format that this release knows", so it rises.
changes=$(echo "$changes" | grep -v -E '^- ./store.Format: value changed from [0-9]+ to [0-9]+$' || true)
if [ -n "$changes" ]; then
	echo "incompatible with $1:"
	echo "$changes"
	exit 1
fi
