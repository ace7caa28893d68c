#!/bin/sh
# Tags the commit that is checked out as a release: v1.2.3, and cmd/doozer-etcd/v1.2.3 for "go install". The go command installs no
# program whose go.mod has a replace directive, and the one of doozer-etcd needs it for development. So the second tag is for a commit
# of its own, which differs in that file alone.
#
# Usage: tag.sh, for the release in cmd/internal/version/VERSION, or tag.sh v1.2.3-rc.1 for a candidate of it
set -e
number=$(git show HEAD:cmd/internal/version/VERSION)
tag=${1:-v$number}
if [ "${tag%%-*}" != "v$number" ]; then
	echo "$0: $tag is not a version of this commit: its cmd/internal/version/VERSION has $number" >&2
	exit 2
fi
if [ "$(git rev-parse --is-bare-repository)" = false ] && [ -n "$(git status --porcelain)" ]; then
	echo "$0: the tag is for a commit, and \"git status\" shows changes" >&2
	exit 1
fi

module=cmd/doozer-etcd
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

git show "HEAD:$module/go.mod" >"$dir/go.mod"
go mod edit -dropreplace github.com/ha/doozer -require "github.com/ha/doozer@$tag" "$dir/go.mod"
export GIT_INDEX_FILE="$dir/index"
git read-tree HEAD
git update-index --cacheinfo "100644,$(git hash-object -w "$dir/go.mod"),$module/go.mod"
commit=$(git commit-tree "$(git write-tree)" -p HEAD -m "doozer-etcd $tag")

git tag "$tag"
git tag "$module/$tag" "$commit"
echo "$tag"
