package main

import (
	"context"
	"fmt"
	"os/exec"
	"slices"

	"github.com/weirstor/weir/tests/harness"
)

// goBenchmark returns the command that runs the Go benchmarks of a package that match a pattern.
func goBenchmark(pkg, pattern string, flags ...string) []string {
	return slices.Concat([]string{"go", "test", pkg, "-run=-", "-timeout=0", "-bench=" + pattern}, flags)
}

// runAtRoot runs a command in the root of the repository, and returns its output.
func runAtRoot(ctx context.Context, argv []string) (string, error) {
	root, err := harness.Root()
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir = root
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return string(out), nil
}
