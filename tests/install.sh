#!/bin/sh
# Installs missing dependencies: the Debian packages of tests/packages.txt or of another list, then the npm packages of
# tests/browser/package-lock.json. Does nothing when all are present. The installers' output is kept in build/install.log,
# and is shown after a failure. Node.js is not installed, because Debian's release is too old.
set -eu
tests=$(cd "$(dirname "$0")" && pwd)
log=${tests%/*}/build/install.log
list=${1:-$tests/packages.txt}
arguments=$*
node_min=26 # as under "engines" in tests/browser/package.json

# unavailable reports that something cannot be installed. The tests skip what they cannot run, but another list is required.
unavailable() {
	printf '%s\n' "$@" >&2
	[ -z "$arguments" ] || exit 1
	echo "Until then, the tests that need them are skipped." >&2
}

# logged runs a command with its output in the log, and shows the log if the command fails.
logged() {
	"$@" >>"$log" 2>&1 </dev/null && return 0
	cat "$log" >&2
	echo "tests/install.sh: $1 has failed. Its output is above, and in build/install.log." >&2
	return 1
}

# check_node succeeds if the browser tests can use the Node.js on the path. Otherwise, it says why they cannot.
check_node() {
	if ! version=$(node --version 2>/dev/null); then
		problem="node is not on the PATH"
	elif major=${version%%.*} && [ "${major#v}" -lt "$node_min" ]; then
		problem="$(command -v node) is $version"
	elif ! command -v npm >/dev/null; then
		problem="npm is not on the PATH"
	else
		return 0
	fi
	echo "tests/install.sh: the browser tests cannot run. They need Node.js $node_min or newer with npm, but $problem." >&2
	echo "Install Node.js from https://nodejs.org/en/download, and run tests/install.sh again with it on the PATH." >&2
	return 1
}

# A package counts as installed if a program of that name exists, because it may come from another source.
missing=
count=0
if command -v dpkg-query >/dev/null; then
	for p in $(grep -v '^#' "$list"); do
		if ! dpkg-query -W -f '${db:Status-Status}' "$p" 2>/dev/null | grep -qx installed && ! command -v "$p" >/dev/null; then
			missing="$missing $p"
			count=$((count + 1))
		fi
	done
else
	unavailable "tests/install.sh: this computer has no dpkg. Install the equivalents of the packages in ${1:-tests/packages.txt} yourself."
fi

if [ -n "$missing" ] && [ "$(id -u)" != 0 ]; then
	unavailable "tests/install.sh: these Debian packages are missing, and installing them needs root:" " $missing" \
		"To install them, run: sudo tests/install.sh $arguments"
	missing=
fi

what=${missing:+the missing Debian packages ($count)}
npm=
if [ -z "$arguments" ] && check_node && ! cmp -s "$tests/browser/package-lock.json" "$tests/browser/node_modules/.lock"; then
	npm=yes
	what="${what:+$what and }the npm packages of the browser tests"
fi
[ -n "$what" ] || exit 0

echo "Installing $what. The output is kept in build/install.log."
if [ ! -d "${log%/*}" ]; then
	mkdir "${log%/*}"
	[ -z "${SUDO_UID:-}" ] || chown "$SUDO_UID" "${log%/*}" # the user's tests write there later
fi
[ ! -e "$log" ] || rm -f "$log" # root may own it

if [ -n "$missing" ]; then
	export DEBIAN_FRONTEND=noninteractive
	logged apt-get update -q
	# shellcheck disable=SC2086 # the list is meant to be split
	logged apt-get install -q -y --no-install-recommends $missing
fi

if [ -n "$npm" ]; then
	cd "$tests/browser"
	if logged npm ci --ignore-scripts --no-audit --no-fund; then
		cp package-lock.json node_modules/.lock
	elif [ "$(id -u)" = 0 ] && command -v dpkg-query >/dev/null; then
		exit 1
	else
		echo "Without the npm packages, the browser tests are skipped." >&2
	fi
fi
