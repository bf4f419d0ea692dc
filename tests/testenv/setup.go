package testenv

import (
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/suite"
)

// init prepares every test binary that links this package. It runs before package testing parses
// the arguments.
func init() {
	if !testing.Testing() {
		return
	}
	if err := setUp(); err != nil {
		fmt.Fprintln(os.Stderr, "testenv:", err)
		os.Exit(2)
	}
}

func setUp() error {
	// Some tests start their own binary as another program, with an environment of their choice.
	if !hasFlag(os.Args, "-test.") {
		return nil
	}

	// Programs such as mkfs.ext4 work on files without root, but are not in an ordinary user's
	// path.
	if err := os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin"); err != nil {
		return err
	}

	// A test may depend on the seed through a leaf key alone, and then never logs it.
	if os.Getenv(SeedVariable) == "" && !hasFlag(os.Args, "-test.list") {
		fmt.Printf("%s=%d\n", SeedVariable, seeds.fallback)
	}

	if hasFlag(os.Args, "-test.run") || hasFlag(os.Args, "-test.list") || hasFlag(os.Args, "-test.fuzz") {
		return nil
	}

	slower, err := slowerTests()
	if err != nil || len(slower) == 0 {
		return err
	}

	fmt.Printf("Skipping the tests of slower tiers: %s\n", strings.Join(slower, ", "))
	fmt.Println("To run one, name it with -run. To run all, use: go run ./tests/runner -full PACKAGE")
	os.Args = withSkipped(os.Args, slower)
	return nil
}

func hasFlag(args []string, prefix string) bool {
	return slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, prefix) })
}

// slowerTests returns the tests in the working directory that are not in the quick tier.
func slowerTests() ([]string, error) {
	paths, err := filepath.Glob("*_test.go")
	if err != nil {
		return nil, err
	}

	var names []string
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			return nil, err
		}

		tests, err := suite.Tests(file)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}

		for _, test := range tests {
			if test.FirstTier() != suite.Quick {
				names = append(names, test.Name)
			}
		}
	}

	return names, nil
}

// withSkipped returns the arguments of a test binary, changed so that it also skips the named
// tests.
func withSkipped(args, names []string) []string {
	skip := "-test.skip=^(" + strings.Join(names, "|") + ")$"
	changed := []string{args[0], skip}
	for _, arg := range args[1:] {
		pattern, isSkip := strings.CutPrefix(arg, "-test.skip=")
		if !isSkip {
			changed = append(changed, arg)
		} else if pattern != "" {
			changed[1] = skip + "|" + pattern
		}
	}
	return changed
}
