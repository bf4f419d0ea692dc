package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// layeredPackages are the packages whose doc.go lists the layers of the packages below internal.
var layeredPackages = []string{"appliance", "raftstore", "raftstore/replica", "cmd/weir"}

var layerRow = regexp.MustCompile(`(?m)^//\t(\d+) +([a-z/]+)  `)

// layers returns the layer of each internal package that its parent's doc.go lists.
func layers(t *testing.T) map[string]int {
	t.Helper()
	layerOf := map[string]int{}
	for _, parent := range layeredPackages {
		doc, err := os.ReadFile(filepath.Join(root, parent, "doc.go"))
		if err != nil {
			t.Fatal(err)
		}

		for _, row := range layerRow.FindAllStringSubmatch(string(doc), -1) {
			layerOf[parent+"/internal/"+row[2]], _ = strconv.Atoi(row[1])
		}
	}

	return layerOf
}

// TestLayers checks the imports of internal packages against the layers in their parents' doc.go.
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
				t.Errorf("%s imports %s, which %s/doc.go does not list", f.Path, pkg, parent)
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
			t.Errorf("%s has a layer in its parent's doc.go, but does not exist", pkg)
		}
	}
}
