package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var (
	layerHeading = regexp.MustCompile(`^### (\S+/internal)\n`)
	layerRow     = regexp.MustCompile("^\\| (\\d+) \\| `([a-z/]+)` \\|")
)

// layers returns the layer of each internal package that docs/architecture.md lists.
func layers(t *testing.T) map[string]int {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(root, "docs", "architecture.md"))
	if err != nil {
		t.Fatal(err)
	}

	layerOf, dir := map[string]int{}, ""
	for line := range strings.Lines(string(page)) {
		if m := layerHeading.FindStringSubmatch(line); m != nil {
			dir = m[1]
		} else if m := layerRow.FindStringSubmatch(line); m != nil {
			layerOf[dir+"/"+m[2]], _ = strconv.Atoi(m[1])
		}
	}

	return layerOf
}

// TestLayers checks the internal packages against the tables in docs/architecture.md.
func TestLayers(t *testing.T) {
	layerOf, exists := layers(t), map[string]bool{}
	for _, f := range tree(t) {
		if f.Go == nil || f.TestCode() {
			continue
		}

		exists[f.Dir()] = true

		for _, pkg := range f.Imports() {
			parent, _, internal := strings.Cut(pkg, "/internal/")
			switch {
			case !internal:
			case layerOf[pkg] == 0:
				t.Errorf("%s imports %s, which docs/architecture.md does not list", f.Path, pkg)
			case f.Dir() == parent:
			case !under(f.Dir(), parent+"/internal"):
				t.Errorf("%s may not import %s; only %s may", f.Path, pkg, parent)
			case layerOf[pkg] >= layerOf[f.Dir()]:
				t.Errorf("%s in layer %d may not import %s in layer %d", f.Path, layerOf[f.Dir()], pkg, layerOf[pkg])
			}
		}
	}

	for pkg := range layerOf {
		if !exists[pkg] {
			t.Errorf("docs/architecture.md lists %s, which does not exist", pkg)
		}
	}
}
