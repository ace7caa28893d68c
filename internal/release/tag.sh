#!/bin/sh
# Tags the commit that is checked out as a release. Two of the three tags are for commits of their own:
#
#	v1.2.3
#	cmd/doozer-etcd/v1.2.3   lacks the replace directive in that go.mod, with which "go install" refuses a program
#	npm-v1.2.3               has client/typescript at its top, because npm installs no subfolder of a repository
#
# A second run adds only the missing tags. No tag is ever moved.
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
client=client/typescript
scripts=$(cd "$(dirname "$0")" && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# Prints the tree for "go install".
write_module_tree() (
	git show "HEAD:$module/go.mod" >"$dir/go.mod"
	go mod edit -dropreplace github.com/ha/doozer -require "github.com/ha/doozer@$tag" "$dir/go.mod"
	export GIT_INDEX_FILE="$dir/index"
	git read-tree HEAD
	git update-index --cacheinfo "100644,$(git hash-object -w "$dir/go.mod"),$module/go.mod"
	git write-tree
)

# Prints the tree for npm. As in the packed client, it has the license, and its page has web addresses.
write_client_tree() {
	mkdir -p "$dir/$client"
	git show "HEAD:$client/README.md" >"$dir/$client/README.md"
	(cd "$dir" && "$scripts/links.sh" "$tag" "$client/README.md" >page)
	{
		git ls-tree --full-tree "HEAD:$client" package.json tsconfig.json src
		git ls-tree --full-tree HEAD LICENSE
		printf '100644 blob %s\tREADME.md\n' "$(git hash-object -w "$dir/page")"
	} >"$dir/entries"
	git mktree <"$dir/entries"
}

has_tag() { git show-ref --quiet --verify "refs/tags/$1"; }

# Fails if the tag $1 exists, and its ancestor number $2 is not the present commit.
check_tag() {
	if has_tag "$1" && [ "$(git rev-parse --quiet --verify "refs/tags/$1~$2")" != "$(git rev-parse HEAD)" ]; then
		echo "$0: $1 is the tag of another commit: raise the version, or delete the tag if it is not published" >&2
		exit 1
	fi
}

check_tag "$tag" 0
check_tag "$module/$tag" 1
check_tag "npm-$tag" 1
module_tree=$(write_module_tree)
client_tree=$(write_client_tree)
module_commit=$(git commit-tree "$module_tree" -p HEAD -m "doozer-etcd $tag")
client_commit=$(git commit-tree "$client_tree" -p HEAD -m "doozer-client $tag")

has_tag "$tag" || git tag "$tag"
has_tag "$module/$tag" || git tag "$module/$tag" "$module_commit"
has_tag "npm-$tag" || git tag "npm-$tag" "$client_commit"
echo "$tag"
