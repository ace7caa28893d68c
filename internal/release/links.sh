#!/bin/sh
# Prints a page with web addresses for its relative links, to be shown outside of the repository.
# A link that begins with ../ has to go up to the top.
#
# Usage: links.sh TAG PAGE, at the top of the repository
set -eu
top=https://github.com/ha/doozer/blob/$1
sed -E -e "s|\]\((\.\./)+([^)]*)\)|]($top/\2)|g" -e "s|\]\(([^):#][^):]*)\)|]($top/$(dirname "$2")/\1)|g" "$2"
