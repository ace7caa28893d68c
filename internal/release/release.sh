#!/bin/sh
# Prepares the files of a release in bin/release, and publishes nothing. "make release" runs it.
# It needs GNU tar, zip, Python and npm.
#
# Usage: release.sh VERSION SYSTEM..., with GO, SBOM and LDFLAGS of release.mk in the environment
set -eu
version=${1#v}
shift
number=$(cat cmd/internal/version/VERSION)
out=$PWD/bin/release

fail() {
	echo "$0: $*" >&2
	exit 1
}

# Builds the programs of $os and $arch in bin/$os/$arch, and for Linux the packages.
build_system() {
	rm -rf "bin/$os/$arch"
	if [ "$os" != linux ]; then
		CGO_ENABLED=0 GOOS=$os GOARCH=$arch $GO build -trimpath -ldflags "$LDFLAGS" -o "bin/$os/$arch/" ./cmd/doozer
		return
	fi

	GOARCH=$arch make pack GO="$GO" VERSION="v$version"
	for package in doozer doozer-etcd; do
		for kind in deb rpm; do cp "bin/packages/${package}_$arch.$kind" "$out/${package}_${version}_$arch.$kind"; done
	done
}

# Lists the modules in each program of $os and $arch, in the format CycloneDX.
write_sboms() {
	for program in "bin/$os/$arch"/*; do
		file=$out/$(basename "$program" .exe)_${version}_${os}_$arch.cdx.json
		$GO run "$SBOM" bin -json -std -noserial -notimestamp -version "v$version" -output "$work/sbom" "$program"

		# doozer-etcd knows Doozer's module only by the folder that its go.mod names.
		sed -e 's|\.\./\.\.@(devel)|github.com/ha/doozer@v'"$version"'|' \
			-e 's|"\.\./\.\."|"github.com/ha/doozer"|' -e 's|"(devel)"|"v'"$version"'"|' "$work/sbom" >"$file"
	done
}

# Packs the programs of $os and $arch with the files of archive.txt.
write_archive() {
	name=doozer_${version}_${os}_$arch
	mkdir "$work/$name"
	grep '^[^#]' internal/release/archive.txt | xargs git archive HEAD -- | tar -x -C "$work/$name"
	mkdir "$work/$name/bin"
	mv "$work/$name/internal/release/man" "$work/$name/doc"
	cp "bin/$os/$arch"/* "$work/$name/bin"
	chmod -R u=rwX,go=rX "$work/$name"
	find "$work/$name" -exec touch -d "@$(git log -1 --format=%ct)" {} +

	if [ "$os" = windows ]; then
		(cd "$work" && find "$name" | LC_ALL=C sort | TZ=UTC zip -qX -@ "$out/$name.zip")
	else
		tar -c -I 'gzip -n' -f "$out/$name.tar.gz" --sort=name --owner=0 --group=0 --numeric-owner -C "$work" "$name"
	fi
}

# Builds the packages for pip and npm, from copies that have the license.
write_clients() {
	git archive HEAD client/python client/typescript | tar -x -C "$work"
	for client in client/python client/typescript; do
		cp LICENSE "$work/$client"
		internal/release/links.sh "v$number" "$client/README.md" >"$work/$client/README.md"
	done

	build='import sys, build_wheel as b; b.build_wheel(sys.argv[1]); b.build_sdist(sys.argv[1])'
	(cd "$work/client/python" && python3 -c "$build" "$out")
	(cd "$work/client/typescript" && npm install --no-audit --no-fund && npm pack --silent --pack-destination "$out")
}

for system; do
	$GO tool dist list | grep -qx "$system" || fail "$system is not a system of \"go tool dist list\""
done
[ -z "$(git status --porcelain)" ] || fail 'a release is built from a commit, and "git status" shows changes'
[ -f "internal/release/notes/v$number.md" ] || fail "the release has no text: write internal/release/notes/v$number.md"
for tool in git tar gzip zip sha256sum python3 npm; do
	command -v $tool >/dev/null || fail "$tool is not installed"
done

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
rm -rf "$out"
mkdir -p "$out"

write_clients
for system; do
	os=${system%/*} arch=${system#*/}
	build_system
	write_sboms
	write_archive
done
internal/release/links.sh "v$number" "internal/release/notes/v$number.md" >"$out/NOTES.md"
(cd "$out" && sha256sum -- * >"$work/sums" && cp "$work/sums" SHA256SUMS)

echo "The files of v$version are in bin/release."
[ "$version" = "$number" ] || echo "This is a trial, since the commit has no tag v$number. Do not publish the clients' packages."
