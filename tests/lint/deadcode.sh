#!/bin/bash
# Fails if a function is unreachable from every program of the module, unless deadcode.allow lists it. Unlike staticcheck, it also
# finds exported functions, and functions that only their own tests call.
set -euo pipefail
cd "$(dirname "$0")/../.."
found=$(${GO:-go} run golang.org/x/tools/cmd/deadcode@v0.54.0 -f '{{range .Funcs}}{{println $.Path .Name}}{{end}}' ./... |
	sed -n 's|^github.com/weirstor/weir/||p')
if grep -vE -f <(grep '^\^' tests/lint/deadcode.allow) <<<"$found"; then
	echo "No program calls these functions. Delete them, move them into a test file, or list them in tests/lint/deadcode.allow." >&2
	exit 1
fi
