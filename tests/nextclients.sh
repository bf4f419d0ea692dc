#!/bin/sh
# Puts clients of the Debian release after bookworm (QEMU, libnbd, libiscsi, libvirt) into build/next-clients/bin, beside those that are
# installed: hosts have both. They bring their own libraries, need no root, and change nothing else. Does nothing when they are there.
# The unpacked packages in build/next-clients/root include libvirt's daemon, for tests/site.
set -eu
dir=${1:-$(dirname "$0")/../build/next-clients}
release=trixie
packages="qemu-utils libnbd-bin libiscsi-bin libvirt-clients libvirt-daemon libvirt-daemon-driver-qemu libvirt-daemon-driver-secret libvirt-daemon-driver-storage"
programs="qemu-img qemu-io nbdinfo nbdcopy iscsi-test-cu iscsi-ls virsh"

[ "$(cat "$dir/release" 2>/dev/null)" != "$release $packages $programs" ] || exit 0
fail() {
	echo "tests/nextclients.sh: $*" >&2
	echo "The clients of Debian $release are missing, so their tests are skipped. Fix the cause, and run tests/nextclients.sh again." >&2
	exit 1
}
mkdir -p "$dir"
dir=$(cd "$dir" && pwd)
rm -rf "$dir/bin" "$dir/root" "$dir/apt"
mkdir -p "$dir/bin" "$dir/root" "$dir/apt/lists/partial" "$dir/apt/archives/partial"
trap 'rm -rf "$dir/apt"' EXIT

here=$(. /etc/os-release && echo "${VERSION_CODENAME:-}")
if [ "$here" != bookworm ]; then # this machine's own are of that release, or later
	for p in $programs; do
		ln -s "$(command -v "$p" || fail "$p is missing: run tests/install.sh")" "$dir/bin/$p"
	done
	echo "$release $packages $programs" >"$dir/release"
	exit 0
fi

# The archive that this machine uses for its own release has the next one, too.
archive=$(apt-get indextargets --no-release-info --format '$(RELEASE) $(REPO_URI)' 'Created-By: Packages' 'Component: main' | sed -n "s/^$here //p" | head -n 1)
[ -n "$archive" ] || fail "apt knows no archive of Debian $here; see /etc/apt/sources.list.d"
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $archive $release main" >"$dir/apt/sources.list"
: >"$dir/apt/status"
get() {
	apt-get -qq -o Dir::State="$dir/apt" -o Dir::State::status="$dir/apt/status" -o Dir::Cache="$dir/apt" -o Dir::Etc::sourcelist="$dir/apt/sources.list" \
		-o Dir::Etc::sourceparts=/dev/null -o APT::Sandbox::User="$(id -un)" -o APT::Install-Recommends=0 -o Debug::NoLocking=1 "$@" >"$dir/apt/log" 2>&1 ||
		fail "$archive: $(tail -n 3 "$dir/apt/log")"
}
echo "fetching the clients of Debian $release"
get update
# shellcheck disable=SC2086 # the list is meant to be split
get install -y --download-only $packages
for p in "$dir"/apt/archives/*.deb; do
	dpkg-deb -x "$p" "$dir/root" || fail "$p cannot be unpacked"
done

# Each program starts with the loader and the libraries of its release.
loader=$(find "$dir/root" -name 'ld-linux*.so.*' | head -n 1)
libraries=$(dirname "$(find "$dir/root" -name libc.so.6 | head -n 1)")
for p in $programs; do
	printf '#!/bin/sh\nLIBVIRT_DRIVER_DIR=%s exec %s --library-path %s:%s %s "$@"\n' "'$libraries/libvirt/connection-driver'" \
		"'$loader'" "'$libraries'" "'$dir/root/lib/$(basename "$libraries")'" "'$dir/root/usr/bin/$p'" >"$dir/bin/$p"
	chmod +x "$dir/bin/$p"
done
"$dir/bin/qemu-img" --version >/dev/null || fail "its programs do not run here"
echo "$release $packages $programs" >"$dir/release"
