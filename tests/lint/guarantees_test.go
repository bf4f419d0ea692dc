package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/suite"
)

var (
	guaranteeSection = regexp.MustCompile(`(?m)^## (G\d+)\. .*\n((?:[^#\n].*\n|\n)*)`)
	guaranteeCited   = regexp.MustCompile(`\bG\d+\b`)
	testsOfPackage   = regexp.MustCompile("`([a-z0-9/]+)` ((?:Test\\w+(?:, )?)+)")
)

// TestGuarantees checks docs/dev/guarantees.md against the code. Each test that the page names
// exists, each guarantee has a test in the quick tier, and each guarantee that a comment cites is
// on the page.
func TestGuarantees(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "dev", "guarantees.md"))
	if err != nil {
		t.Fatal(err)
	}

	files := tree(t)
	tests := map[string]suite.Test{} // by "package Test"
	for _, f := range files {
		if f.Go == nil || !strings.HasSuffix(f.Path, "_test.go") {
			continue
		}
		declared, err := suite.Tests(f.Go)
		if err != nil {
			t.Errorf("%s: %v", f.Path, err)
		}
		for _, test := range declared {
			tests[f.Dir()+" "+test.Name] = test
		}
	}

	known := map[string]bool{}
	for _, section := range guaranteeSection.FindAllSubmatch(page, -1) {
		known[string(section[1])] = true

		quick := false
		for _, m := range testsOfPackage.FindAllSubmatch(section[2], -1) {
			for name := range strings.SplitSeq(strings.TrimSuffix(string(m[2]), ", "), ", ") {
				test, found := tests[string(m[1])+" "+name]
				if !found {
					t.Errorf("%s: there is no %s in %s", section[1], name, m[1])
				}
				quick = quick || found && test.FirstTier() == suite.Quick
			}
		}

		if !quick {
			t.Errorf("%s: none of its tests runs in `make test`", section[1])
		}
	}

	if len(known) == 0 {
		t.Fatal("docs/dev/guarantees.md has no guarantees")
	}

	for _, f := range files {
		if f.Go == nil || f.Generated {
			continue
		}
		for _, group := range f.Go.Comments {
			for _, g := range guaranteeCited.FindAll([]byte(group.Text()), -1) {
				if !known[string(g)] {
					t.Errorf("%s cites %s, which docs/dev/guarantees.md does not have", f.Path, g)
				}
			}
		}
	}
}
