#!/bin/bash
# Builds the Debian package of the binary with its units, manual, man pages and licence notices.
#
#   build.sh BINARY OUT VERSION
#
# MAINTAINER is the name and address of whoever hands the package out. Debian requires an address, so the default has a reserved one
# that receives no mail (RFC 2606). COMPRESSION is a method of dpkg-deb.
set -euo pipefail
umask 022
export LC_ALL=C TZ=UTC SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-1767225600}
binary=$(realpath "$1") out=$(realpath -m "$2") version=$3
# The field e_machine of the ELF header is 62 for x86-64.
if [[ $(od -An -j18 -N2 -tx1 "$binary") != " 3e 00" ]]; then
	echo "$1 is not a program for x86-64, the only architecture that Weir supports. Build the package on such a computer." >&2
	exit 1
fi
here=$(dirname "$(realpath "$0")")
top=$here/../.. maintainer=${MAINTAINER:-The Weir authors <nobody@weir.invalid>}
tree=$(mktemp -d "${TMPDIR:-/tmp}/weir-deb.XXXXXX")
trap 'rm -rf "$tree"' EXIT
install -D -m 755 "$binary" "$tree/usr/bin/weir"
for unit in "$here"/units/*.service; do
	install -D -m 644 "$unit" "$tree/lib/systemd/system/${unit##*/}"
done
sed 's,weir/gateway,&2,g; s,^Description=.*,& for the second role of a host,' "$here/units/weir-gateway.service" >"$tree/lib/systemd/system/weir-gateway2.service"
install -D -m 644 "$here/units/weir.sysusers" "$tree/usr/lib/sysusers.d/weir.conf"
install -D -m 644 "$here/units/60-weir.conf" "$tree/usr/lib/sysctl.d/60-weir.conf"
install -D -m 644 "$here/units/weir.modules" "$tree/usr/lib/modules-load.d/weir.conf"
install -D -m 644 "$here/deb/lintian-overrides" "$tree/usr/share/lintian/overrides/weir"

doc=$tree/usr/share/doc/weir man=$tree/usr/share/man/man1
install -D -m 644 -t "$doc" "$here/deb/copyright" "$top"/{CHANGELOG,SECURITY}.md "$top"/docs/*.md
for dir in guide images monitoring reference runbooks; do
	install -D -m 644 -t "$doc/$dir" "$top/docs/$dir"/*
done
# Unlike in the source tree, these two pages are in the manual's directory.
sed -E -i 's,\]\(docs/,](,g; s,\.\./((CHANGELOG|SECURITY)\.md),\1,g' "$doc"/*.md "$doc"/*/*.md
sed -i 's,\.\./appliance/package/examples/,examples/,g' "$doc"/*/*.md
# Links to files that only the source tree has become plain text, as in the console.
sed -E -z -i 's,\[([^][]*)\]\((dev|\.\./dev|\.\./\.\.)/[^)]*\),\1,g' "$doc"/*.md "$doc"/*/*.md
"${GO:-go}" -C "$here" run ./notices "$binary" >"$doc/NOTICES.txt"
gzip -9n >"$doc/changelog.gz" <<CHANGELOG
weir ($version) stable; urgency=medium

  * Read /usr/share/doc/weir/CHANGELOG.md before you upgrade.

 -- $maintainer  $(date -R -d "@$SOURCE_DATE_EPOCH")
CHANGELOG
mkdir -p "$man"
"$binary" __man "$man" "$(date -I -d "@$SOURCE_DATE_EPOCH")"
gzip -9n "$man"/*.1

for to in bash:bash-completion/completions/weir zsh:zsh/vendor-completions/_weir fish:fish/vendor_completions.d/weir.fish; do
	mkdir -p "$tree/usr/share/$(dirname "${to#*:}")"
	"$binary" completion "${to%%:*}" >"$tree/usr/share/${to#*:}"
done
for example in "$here"/examples/*; do
	install -D -m 755 "$example" "$doc/examples/${example##*/}"
done
mkdir -p "$tree/DEBIAN" "$tree/etc/weir" "$tree/var/lib/weir"
chmod 750 "$tree/etc/weir" "$tree/var/lib/weir"
for script in postinst prerm postrm; do
	install -m 755 "$here/deb/$script" "$tree/DEBIAN/$script"
done
cat >"$tree/DEBIAN/control" <<CONTROL
Package: weir
Version: $version
Architecture: amd64
Maintainer: $maintainer
Installed-Size: $(du -sk --exclude=DEBIAN "$tree" | cut -f1)
Depends: adduser | systemd
Recommends: qemu-utils
Suggests: libvirt-daemon-system, nbd-client, swtpm-tools
Section: admin
Priority: optional
Homepage: https://github.com/weirstor/weir
Description: storage gateway that replicates volumes to a provider cluster
 Source servers attach volumes over iSCSI or NBD. Every write is kept in a local
 log, packaged at the granularity that suits it, and replicated to a cluster,
 which applies it to the disks of standby machines.
CONTROL
(cd "$tree" && find lib usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
chmod 755 "$tree"
find "$tree" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
mkdir -p "$out"
dpkg-deb --root-owner-group "-Z${COMPRESSION:-xz}" --build "$tree" "$out/weir_${version}_amd64.deb"
