#!/bin/bash
# Runs each fuzz test of the packages for TIME, such as 10s, one after another. It continues after a failure, and lists the failed tests
# at the end. Go saves a failing input below testdata/fuzz of its package, where every later run of the tests repeats it.
#
#   fuzz.sh TIME PACKAGE...
set -euo pipefail
go=${GO:-go} time=${1:?usage: fuzz.sh TIME PACKAGE...}
shift

# Reading the test files avoids building the packages that have no fuzz test.
packages=$("$go" list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.Dir}}{{end}}' "$@")
total=0 failed=()
while read -r package dir; do
	[ -n "$package" ] || continue
	for name in $(sed -n 's/^func \(Fuzz\w*\)(.*/\1/p' "$dir"/*_test.go); do
		echo "=== $package $name"
		total=$((total + 1))
		# By default, Go spends up to a minute on minimizing each new input, which would use up a short run.
		"$go" test -vet=off -short -run '^$' -fuzz "^$name\$" -fuzztime "$time" -fuzzminimizetime 100x "$package" </dev/null ||
			failed+=("$go test -run '^$name\$' $package")
	done
done <<<"$packages"

if [ "$total" = 0 ]; then
	echo "These packages have no fuzz test." >&2
	exit 1
elif [ "${#failed[@]}" != 0 ]; then
	echo "${#failed[@]} of $total fuzz tests failed. To repeat them with the saved inputs, run:"
	printf '  %s\n' "${failed[@]}"
	exit 1
fi
echo "$total of $total fuzz tests passed."
