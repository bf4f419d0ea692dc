#!/bin/bash
# Writes the files of a release to OUT: the binary, its licence notices, the Debian package, and their checksums.
#
#   release.sh BINARY OUT VERSION
set -euo pipefail
binary=$(realpath "$1") out=$(realpath -m "$2") version=$3
here=$(dirname "$(realpath "$0")")
program=weir_${version}_linux_amd64 package=weir_${version}_amd64.deb

"$here/build.sh" "$binary" "$out" "$version"
install -m 755 "$binary" "$out/$program"
"${GO:-go}" -C "$here" run ./notices "$binary" >"$out/NOTICES.txt"
cd "$out"
sha256sum NOTICES.txt "$package" "$program" >SHA256SUMS
