#!/bin/sh
# Prints the version of the commit that is checked out. Run it at the top of the repository. If
# cmd/internal/version/VERSION has 1.2.3, the versions are, in the order that dpkg and rpm use:
#
#	v1.2.3-DEV+0.20261218.gCOMMIT   in a clone without the history
#	v1.2.3-DEV+1500.gCOMMIT         before any tag of 1.2.3, with the number of all commits
#	v1.2.3-rc.1                     at a tag. DEV is in capitals to sort below alpha, beta and rc
#	v1.2.3
#	v1.2.3+4.gCOMMIT                four commits after the tag
set -e
number=$(cat cmd/internal/version/VERSION)
if [ ! -e .git ]; then
	echo "v$number-DEV+0"
	exit
fi

tag=$(git -c versionsort.suffix=- tag --merged HEAD --sort=-version:refname --list "v$number" "v$number-*" | head -n 1)
if [ -z "$tag" ] && [ "$(git rev-parse --is-shallow-repository)" = true ]; then
	echo "v$number-DEV+0.$(git log -1 --date=format:%Y%m%d --format=%cd.g%h)"
	exit
fi

commits=$(git rev-list --count "${tag:+$tag..}HEAD")
version=${tag:-v$number-DEV}
[ "$commits" = 0 ] || version=$version+$commits.g$(git rev-parse --short=12 HEAD)
echo "$version"
