#!/bin/bash
# Builds the Debian package of the binary with its units.
#
#   build.sh BINARY OUT VERSION
set -euo pipefail
export LC_ALL=C TZ=UTC SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-1767225600}
binary=$(realpath "$1") out=$(realpath -m "$2") version=$3
here=$(dirname "$(realpath "$0")")
tree=$(mktemp -d "${TMPDIR:-/tmp}/weir-deb.XXXXXX")
trap 'rm -rf "$tree"' EXIT
install -D -m 755 "$binary" "$tree/usr/bin/weir"
for unit in "$here"/units/*.service; do
	install -D -m 644 "$unit" "$tree/lib/systemd/system/${unit##*/}"
done
install -D -m 644 "$here/units/weir.sysusers" "$tree/usr/lib/sysusers.d/weir.conf"
install -D -m 644 "$here/units/60-weir.conf" "$tree/usr/lib/sysctl.d/60-weir.conf"
install -D -m 644 "$here/../../LICENSE" "$tree/usr/share/doc/weir/copyright"
install -D -m 644 -t "$tree/usr/share/doc/weir" "$here"/../../docs/*.md
install -D -m 644 -t "$tree/usr/share/doc/weir/decisions" "$here"/../../docs/decisions/*.md
install -D -m 644 -t "$tree/usr/share/doc/weir/formats" "$here"/../../docs/formats/*.md
install -D -m 644 -t "$tree/usr/share/doc/weir/guide" "$here"/../../docs/guide/*.md
install -D -m 644 -t "$tree/usr/share/doc/weir/runbooks" "$here"/../../docs/runbooks/*.md
for to in bash:bash-completion/completions/weir zsh:zsh/vendor-completions/_weir fish:fish/vendor_completions.d/weir.fish; do
	mkdir -p "$tree/usr/share/$(dirname "${to#*:}")"
	"$binary" completion "${to%%:*}" >"$tree/usr/share/${to#*:}"
done
for example in "$here"/examples/*; do
	install -D -m 755 "$example" "$tree/usr/share/doc/weir/examples/${example##*/}"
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
Maintainer: The Weir authors <weir@localhost>
Installed-Size: $(du -sk --exclude=DEBIAN "$tree" | cut -f1)
Depends: adduser | systemd
Recommends: qemu-utils
Suggests: libvirt-daemon-system, nbd-client
Section: admin
Priority: optional
Homepage: https://github.com/weirstor/weir
Description: storage gateway that replicates volumes to a provider cluster
 Source servers attach volumes over iSCSI or NBD. Every write is kept in a local
 log, packaged at the granularity that suits it, and replicated to a cluster,
 which applies it to the disks of standby machines.
CONTROL
chmod 755 "$tree"
find "$tree" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
mkdir -p "$out"
dpkg-deb --root-owner-group "-Z${COMPRESSION:-xz}" --build "$tree" "$out/weir_${version}_amd64.deb"
