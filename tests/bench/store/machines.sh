#!/bin/bash
# Usage: machines.sh DIR
#
# Builds ten small Debian 12 machines for the benchmark, and prints them as its arguments. Each is installed separately on its own
# mounted ext4 file system, with one additional program and without a kernel. It then gets the security updates.
# Needs root, loop devices, mmdebstrap and dpkg-dev. Machines that DIR already has are kept.
set -euo pipefail
[ -n "${WEIR_OWN_MOUNTS:-}" ] || WEIR_OWN_MOUNTS=1 exec unshare --mount "$0" "$@"
mkdir -p "${1:?usage: machines.sh DIR}"
cd "$1"
exec 3>&1 >&2
programs=(nginx-light openssh-client redis-tools sqlite3 rsync dnsmasq-base curl nftables lighttpd python3-minimal)
release="deb ${MIRROR:-http://deb.debian.org/debian} bookworm main"
security="deb ${SECURITY_MIRROR:-http://deb.debian.org/debian-security} bookworm-security main"

# download NAME SOURCE... makes a local repository with the packages of all machines.
download() {
	local dir=$PWD/$1
	[ ! -s "$dir/Packages" ] || return 0
	mkdir -p "$dir/partial" state/lists/partial
	printf '%s\n' "${@:2}" >sources.list
	local apt=(apt-get -qq -o "Dir::State=$PWD/state" -o Dir::State::status=/dev/null -o "Dir::Cache=$PWD/state"
		-o "Dir::Cache::archives=$dir" -o "Dir::Etc::sourcelist=$PWD/sources.list" -o Dir::Etc::sourceparts=/dev/null)
	"${apt[@]}" update
	"${apt[@]}" install --download-only --no-install-recommends '?essential' apt mawk usr-is-merged "${programs[@]}"
	(cd "$dir" && dpkg-scanpackages . >Packages)
}
download release "$release"
download updates "$release" "$security"

mkdir -p root
for name in "${programs[@]}"; do
	if [ ! -e "$name-updated.img" ]; then
		rm -f disk.img
		mkfs.ext4 -q -T default -b 4096 disk.img 256M
		mount -o loop disk.img root
		mmdebstrap --quiet --mode=root --variant=apt --hook-dir=/usr/share/mmdebstrap/hooks/merged-usr --include="$name" \
			bookworm root "deb [trusted=yes] copy://$PWD/release ./"
		umount root
		cp --sparse=always disk.img "$name-installed.img"

		mount -o loop disk.img root
		mount --bind -o ro updates root/mnt
		echo 'deb [trusted=yes] file:/mnt ./' >root/etc/apt/sources.list
		printf '#!/bin/sh\nexit 101\n' | install /dev/stdin root/usr/sbin/policy-rc.d # starts no service
		DEBIAN_FRONTEND=noninteractive unshare --net --pid --fork chroot root sh -c 'apt-get -qq update && apt-get -q -y upgrade' | grep 'upgraded,'
		umount --recursive root
		mv disk.img "$name-updated.img"
	fi
	echo "$PWD/$name-installed.img,$PWD/$name-updated.img" >&3
done
