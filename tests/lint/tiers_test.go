package lint

import (
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/suite"
)

// Plain go test skips the slower tiers only in packages whose tests link testenv.
func TestSlowerTiersImportTestenv(t *testing.T) {
	slower, imports := map[string]bool{}, map[string][]string{}
	for _, f := range tree(t) {
		if !strings.HasSuffix(f.Path, "_test.go") {
			continue
		}
		imports[f.Dir()] = append(imports[f.Dir()], f.Imports()...)
		tests, err := suite.Tests(f.Go)
		if err != nil {
			t.Errorf("%s: %v", f.Path, err)
		}
		if slices.ContainsFunc(tests, func(test suite.Test) bool { return test.FirstTier() != suite.Quick }) {
			slower[f.Dir()] = true
		}
	}

	for dir := range slower {
		if !slices.Contains(imports[dir], testEnv) {
			t.Errorf("%s has tests of slower tiers, so one of its test files needs: import _ %q", dir, Module+"/"+testEnv)
		}
	}
}
