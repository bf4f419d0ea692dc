#!/bin/sh
# Installs missing dependencies: the Debian packages of tests/packages.txt or of another list, then the npm packages of
# tests/browser/package-lock.json. Does nothing when all are present.
set -eu
list=${1:-$(dirname "$0")/packages.txt} # another list: its packages, and nothing else

if ! command -v dpkg-query >/dev/null; then
	echo "tests/install.sh: this is not a Debian machine; install the equivalents of $list by hand" >&2
	exit 1
fi

others() {
	[ "$list" = "$(dirname "$0")/packages.txt" ] || return 0
	cd "$(dirname "$0")/browser"
	cmp -s package-lock.json node_modules/.lock && return 0
	if npm ci --ignore-scripts --no-audit --no-fund; then
		cp package-lock.json node_modules/.lock
	elif [ "$(id -u)" = 0 ]; then
		exit 1
	else
		echo "tests/install.sh: the npm packages could not be installed, so the browser tests are skipped." >&2
	fi
}

# A package counts as installed if a program of that name exists. For example, other builds of node include npm.
missing=
for p in $(grep -v '^#' "$list"); do
	dpkg-query -W -f '${db:Status-Status}' "$p" 2>/dev/null | grep -qx installed || command -v "$p" >/dev/null ||
		missing="$missing $p"
done
if [ -z "$missing" ]; then
	others
	exit 0
fi

if [ "$(id -u)" != 0 ]; then
	echo "tests/install.sh: these Debian packages are missing and installing them needs root:" >&2
	echo " $missing" >&2
	echo "To install them, run: sudo tests/install.sh $*" >&2
	[ $# = 0 ] || exit 1
	echo "Until then, the tests that need them are skipped." >&2
	others
	exit 0
fi

echo "installing:$missing"
export DEBIAN_FRONTEND=noninteractive
apt-get update -q
# shellcheck disable=SC2086 # the list is meant to be split
apt-get install -q -y --no-install-recommends $missing
others
