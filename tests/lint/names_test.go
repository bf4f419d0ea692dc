package lint

import (
	"go/ast"
	"go/types"
	"path"
	"regexp"
	"strings"
	"testing"
)

// namedLink matches a link to a Go file whose text is a name in backquotes: Name, or Type.Method.
var namedLink = regexp.MustCompile("\\[`(\\w+(?:\\.\\w+)?)`\\]\\(([^):\\s]+\\.go)\\)")

// TestNamesInPages checks that each Go file to which a page links by a name declares that name.
func TestNamesInPages(t *testing.T) {
	files := tree(t)
	names := map[string]map[string]bool{}
	for _, f := range files {
		if f.Go != nil {
			names[f.Path] = declared(f.Go)
		}
	}

	checked := map[string]bool{}
	for _, f := range files {
		if path.Ext(f.Path) != ".md" {
			continue
		}
		for _, m := range namedLink.FindAllStringSubmatch(string(f.Text), -1) {
			checked[f.Path] = true
			if name, file := m[1], path.Join(f.Dir(), m[2]); name != path.Base(file) && !names[file][name] {
				t.Errorf("%s: there is no %s in %s", f.Path, name, file)
			}
		}
	}

	if !checked["docs/dev/architecture.md"] {
		t.Error("docs/dev/architecture.md links no name to its file")
	}
}

// declared returns the names at the top level of a file, methods as Type.Method.
func declared(f *ast.File) map[string]bool {
	names := map[string]bool{}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.File, *ast.GenDecl:
			return true
		case *ast.FuncDecl:
			name := n.Name.Name
			if n.Recv != nil {
				name = receiver(n) + "." + name
			}
			names[name] = true
		case *ast.TypeSpec:
			names[n.Name.Name] = true
		case *ast.ValueSpec:
			for _, id := range n.Names {
				names[id.Name] = true
			}
		}

		return false
	})

	return names
}

// receiver returns the name of a method's type, without star and type parameters.
func receiver(method *ast.FuncDecl) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(method.Recv.List[0].Type), "*"), "[")
	return name
}
