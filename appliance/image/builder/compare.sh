#!/bin/bash
# Compares two builds of the appliance part by part: prints the digest of each, and fails when one differs or is missing.
#
#   compare.sh ONE OTHER
set -euo pipefail
one=$1 other=$2 differs=0

digest() { if [ -e "$1" ]; then sha256sum <"$1" | cut -c1-64; else echo missing; fi; }

# same NAME DIGEST DIGEST
same() {
	if [ "$2" = "$3" ] && [ "$2" != missing ]; then
		printf 'same     %-24s %s\n' "$1" "$2"
	else
		printf 'DIFFERS  %-24s %s %s\n' "$1" "$2" "$3"
		differs=1
	fi
}

# inside ARCHIVE compares the members of an archive, to show which one differs.
inside() {
	local part
	[ -e "$one/$1" ] && [ -e "$other/$1" ] || return 0
	for part in $(tar -tf "$one/$1"); do
		case $part in */) continue ;; esac
		same "  $part" "$(tar -xOf "$one/$1" "$part" | sha256sum | cut -c1-64)" "$(tar -xOf "$other/$1" "$part" 2>/dev/null | sha256sum | cut -c1-64)"
	done
}

for file in weir.raw weir.qcow2 weir.ova weir.update weir.oci.tar weir.spdx.json packages.tsv; do
	same "$file" "$(digest "$one/$file")" "$(digest "$other/$file")"
	case $file in *.ova | *.update | *.oci.tar) inside "$file" ;; esac
done
exit $differs
