package lint

import (
	"strconv"
	"strings"
	"testing"
)

// The table of imports judges one step. This follows them all.
func TestProviderLinksNoWritePath(t *testing.T) {
	imports := map[string][]string{}
	for _, f := range tree(t) {
		if f.Go == nil || f.TestCode() {
			continue
		}
		for _, spec := range f.Go.Imports {
			p, _ := strconv.Unquote(spec.Path.Value)
			if pkg, inside := strings.CutPrefix(p, Module+"/"); inside {
				imports[f.Dir()] = append(imports[f.Dir()], pkg)
			}
		}
	}
	table, seen := table(t), map[string]bool{}
	var follow func(pkg, way string)
	follow = func(pkg, way string) {
		if seen[pkg] {
			return
		}
		seen[pkg] = true
		if !table.Allows("raftstore", pkg) {
			t.Errorf("the provider links %s: %s", pkg, way)
			return
		}
		for _, next := range imports[pkg] {
			follow(next, way+" > "+next)
		}
	}
	for pkg := range imports {
		if under(pkg, "raftstore") {
			follow(pkg, pkg)
		}
	}
}
