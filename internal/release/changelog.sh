#!/bin/sh
# Prints the package's own changelog for a version, in the form that nfpm reads. The package also
# contains CHANGELOG.md.
set -e
cat <<END
- semver: "$(echo "${1#v}" | sed 's/-/~/')-1"
  date: "$(git log -1 --format=%cI)"
  packager: The Doozer maintainers <maintainers@users.noreply.github.com>
  deb: {urgency: medium, distributions: [stable]}
  changes:
    - note: "Build $1."
    - note: "The changes are listed in changelog.gz."
END
