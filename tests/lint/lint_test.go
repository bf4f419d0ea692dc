package lint

import (
	"bytes"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../.."

func tree(t *testing.T) []*File {
	t.Helper()
	files, err := Load(root)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func table(t *testing.T) Table {
	t.Helper()
	doc, err := os.ReadFile(filepath.Join(root, "doc.go"))
	if err != nil {
		t.Fatal(err)
	}
	table, err := ParseTable(doc)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestTable(t *testing.T) {
	table := table(t)
	for _, c := range []struct {
		top, pkg string
		want     bool
	}{
		{"target", "target/memory", true},
		{"target", "intercept", false},
		{"target", "targets", false},
		{"intercept", "target", true},
		{"intercept", "replicate", false},
		{"raftstore", "intercept/leaf", true},
		{"raftstore", "intercept", false},
		{"admin", "appliance", false},
		{"cmd", "admin/client", true},
		{"cmd", "raftstore", false},
		{"tests", "raftstore/meta", true},
		{"stranger", "target", false},
	} {
		if got := table.Allows(c.top, c.pkg); got != c.want {
			t.Errorf("%s imports %s: allowed %v, want %v", c.top, c.pkg, got, c.want)
		}
	}
}

func TestImports(t *testing.T) {
	table := table(t)
	for _, f := range tree(t) {
		if f.Go == nil {
			continue
		}
		if _, known := table[f.Top()]; !known && f.Top() != "" {
			t.Errorf("%s: directory %q is not in the table of doc.go", f.Path, f.Top())
		}
		for _, msg := range CheckImports(table, f) {
			t.Error(msg)
		}
	}
}

func TestPackageDocs(t *testing.T) {
	documented := map[string]bool{}
	for _, f := range tree(t) {
		if f.Go == nil {
			continue
		}
		documented[f.Dir()] = documented[f.Dir()] || path.Base(f.Path) == "doc.go" && f.Go.Doc != nil
	}

	for dir, ok := range documented {
		if !ok {
			t.Errorf("%s: no doc.go with a package comment directly above the package clause", dir)
		}
	}
}

func TestFormat(t *testing.T) {
	for _, f := range tree(t) {
		if f.Go == nil {
			continue
		}
		want, err := format.Source(f.Text)
		if err != nil {
			t.Errorf("%s: %v", f.Path, err)
		} else if !bytes.Equal(f.Text, want) {
			t.Errorf("%s: not formatted; run gofmt", f.Path)
		}
	}
}

var link = regexp.MustCompile(`\]\(([^)\s]+)\)`)

func TestLinks(t *testing.T) {
	for _, f := range tree(t) {
		if path.Ext(f.Path) != ".md" {
			continue
		}

		for _, m := range link.FindAllSubmatch(f.Text, -1) {
			u, err := url.Parse(string(m[1]))
			if err != nil {
				t.Errorf("%s: %v", f.Path, err)
			} else if u.Scheme == "" && u.Path != "" {
				if _, err := os.Stat(filepath.Join(root, f.Dir(), u.Path)); err != nil {
					t.Errorf("%s: broken link %s", f.Path, m[1])
				}
			}
		}
	}
}

func TestPackageListIsSorted(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "tests/packages.txt"))
	if err != nil {
		t.Fatal(err)
	}
	list := strings.Fields(string(text))
	if !slices.IsSorted(list) || len(slices.Compact(slices.Clone(list))) != len(list) {
		t.Errorf("tests/packages.txt is not sorted or names a package twice")
	}
}

func TestReplacing(t *testing.T) {
	for _, f := range tree(t) {
		if f.Go == nil {
			continue
		}
		for _, msg := range CheckReplacing(f) {
			t.Error(msg)
		}
	}

	text := "package p\n\nfunc f() error { return os.Rename(\"a\", \"b\") }\n"
	parsed, err := parser.ParseFile(token.NewFileSet(), "f.go", text, 0)
	if err != nil {
		t.Fatal(err)
	}

	for path, want := range map[string]int{
		"raftstore/f.go":            1,
		"raftstore/f_test.go":       0,
		"intercept/durable/file.go": 0,
		"tests/bench/f.go":          0,
	} {
		if got := CheckReplacing(&File{Path: path, Go: parsed}); len(got) != want {
			t.Errorf("%s: %q, want %d messages", path, got, want)
		}
	}
}

// rangeDeletions are the files that may delete a range of keys from a Pebble database, because none
// of their code runs per point. Overlapping range deletions cost each memtable reader time
// quadratic in their number.
var rangeDeletions = []string{"raftstore/index/rebuild.go"}

func TestRangeDeletionsAreRare(t *testing.T) {
	for _, f := range tree(t) {
		if f.Go == nil || strings.HasSuffix(f.Path, "_test.go") || slices.Contains(rangeDeletions, f.Path) ||
			!slices.ContainsFunc(f.Go.Imports, func(s *ast.ImportSpec) bool { return s.Path.Value == `"github.com/cockroachdb/pebble/v2"` }) {
			continue
		}
		ast.Inspect(f.Go, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok && strings.HasPrefix(s.Sel.Name, "DeleteRange") {
				t.Errorf("%s: calls %s of a database; delete key by key, or name the file in rangeDeletions if it is rare", f.Path, s.Sel.Name)
			}
			return true
		})
	}
}
