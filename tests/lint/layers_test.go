package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// layeredPackages are the packages whose doc.go lists the layers of their components.
var layeredPackages = []string{"appliance", "raftstore", "raftstore/replica", "cmd/weir"}

var layerRow = regexp.MustCompile(`(?m)^//\t(\d+) +([a-z/]+)  `)

// component is a package that the doc.go of its parent assigns to a layer.
type component struct {
	parent string
	layer  int
}

// components returns the listed packages by their directories.
func components(t *testing.T) map[string]component {
	t.Helper()
	listed := map[string]component{}
	for _, parent := range layeredPackages {
		doc, err := os.ReadFile(filepath.Join(root, parent, "doc.go"))
		if err != nil {
			t.Fatal(err)
		}

		for _, row := range layerRow.FindAllStringSubmatch(string(doc), -1) {
			layer, _ := strconv.Atoi(row[1])
			listed[parent+"/"+row[2]] = component{parent, layer}
		}
	}

	return listed
}

// TestLayers checks the imports of components against the layers in their parents' doc.go. Every
// package below a directory named internal must be a component.
func TestLayers(t *testing.T) {
	listed, exists := components(t), map[string]bool{}
	for _, f := range tree(t) {
		if f.Go == nil || f.TestCode() {
			continue
		}

		exists[f.Dir()] = true
		importer := listed[f.Dir()]

		for _, pkg := range f.Imports() {
			imported, isComponent := listed[pkg]
			parent, _, internal := strings.Cut(pkg, "/internal/")
			switch {
			case internal && !isComponent:
				t.Errorf("%s imports %s, which %s/doc.go does not list", f.Path, pkg, parent)
			case !isComponent, f.Dir() == imported.parent:
			case importer.parent != imported.parent:
				t.Errorf("%s may not import %s; only %s and its components may", f.Path, pkg, imported.parent)
			case imported.layer >= importer.layer:
				t.Errorf("%s in layer %d may not import %s in layer %d", f.Path, importer.layer, pkg, imported.layer)
			}
		}
	}

	for pkg := range listed {
		if !exists[pkg] {
			t.Errorf("%s has a layer in its parent's doc.go, but does not exist", pkg)
		}
	}
}
