package lint

import (
	"fmt"
	"go/ast"
	"strings"
)

// renames are the calls that replace a file. Whoever uses them alone forgets a sync: of the file,
// or of its directory.
var renames = map[string]bool{
	"os.Rename":      true,
	"syscall.Rename": true,
	"unix.Rename":    true,
	"unix.Renameat":  true,
	"unix.Renameat2": true,
}

// renamers may use them, and why.
var renamers = map[string]string{
	"intercept/durable/file.go":          "is what all others use",
	"appliance/transfer/export/sinks.go": "gives a name only where nothing has it",
	"intercept/vfs/os.go":                "is one operation of a file system",
	"raftstore/bucket/cache.go":          "a cache may lose its files, and is faster without syncs",
}

// CheckReplacing returns a message for each call of f that replaces a file past package durable.
// Tests, and the programs in tests, replace files of their own making.
func CheckReplacing(f *File) []string {
	if renamers[f.Path] != "" || f.Top() == "tests" || strings.HasSuffix(f.Path, "_test.go") {
		return nil
	}

	var bad []string
	ast.Inspect(f.Go, func(n ast.Node) bool {
		s, ok := n.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		if pkg, ok := s.X.(*ast.Ident); ok && renames[pkg.Name+"."+s.Sel.Name] {
			bad = append(bad, fmt.Sprintf("%s: %s.%s does not survive a loss of power by itself: use durable.Replace or durable.Rename",
				f.Path, pkg.Name, s.Sel.Name))
		}
		return true
	})

	return bad
}
