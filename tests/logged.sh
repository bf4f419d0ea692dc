#!/bin/sh
# Runs a command of the tests and keeps what it prints in build/NAME.log. When it fails, the last lines printed name what
# failed and why: a log of several thousand lines is often seen by its end alone.
#
#	tests/logged.sh NAME COMMAND...
set -u
log=build/$1.log
shift
mkdir -p build
rm -f "$log.failed"
{ "$@" 2>&1 || echo $? >"$log.failed"; } | tee "$log"
[ -e "$log.failed" ] || exit 0
rc=$(cat "$log.failed")
rm -f "$log.failed"

echo
printf 'FAIL: %.100s (exit %s); the whole is in %s. What failed:\n' "$*" "$rc" "$log"
# Names of tests and packages, what the tests said, races, panics, and what was running when time was up.
awk '
	/^=== (RUN|PAUSE|CONT)/ { next }
	/^(--- FAIL|    --- FAIL|FAIL|panic:|fatal error:|WARNING: DATA RACE)/ { print; context = 12; next }
	/running tests:/ { print; context = 4; frames = 15; next }
	/_test\.go:[0-9]+ \+0x/ && frames > 0 { print; frames--; next }
	/^ +[a-z0-9_]+_test\.go:[0-9]+: / && context > 0 { print; context--; next }
	context > 0 { print; context-- }
' "$log" | tail -n 60
# Under -v what a test said comes before its verdict; one that ran out of time has none.
for name in $(sed -n -e 's/^--- FAIL: \([A-Za-z0-9_]*\).*/\1/p' -e 's/^\t\t\(Test[A-Za-z0-9_]*\) (.*/\1/p' "$log" | sort -u); do
	awk -v name="$name" '
		$1 == "===" { of = $3; sub("/.*", "", of); next }
		$1 == "---" || /^panic: test timed out/ { of = "" }
		of == name { print }
	' "$log" | tail -n 15 | sed "s/^/FAIL: $name: /"
done
exit "$rc"
