package suite

import (
	"fmt"
	"go/ast"
	"go/doc"
	"slices"
	"strings"
)

// Tier selects how much of the suite runs.
type Tier int

// The tiers of `make test`, `make test-extra`, `make test-full` and `make soak`.
const (
	Quick Tier = iota
	Extra
	Full
	Soak
)

// Directive is a comment that changes how a test is run. The package comment describes them.
type Directive string

// The directives.
const (
	ExtraTier    Directive = "//weir:extra"
	FullOnly     Directive = "//weir:full-only"
	Heavy        Directive = "//weir:heavy"
	RaceSoakOnly Directive = "//weir:race-soak-only"
	NoRace       Directive = "//weir:no-race"
	Race         Directive = "//weir:race"
)

// Test is a top-level test, a fuzz test with its seed corpus, or an example with expected output.
type Test struct {
	Name string
	Tier Directive // ExtraTier, FullOnly, Heavy or empty
	Race Directive // RaceSoakOnly, NoRace, Race or empty
}

// FirstTier returns the first tier that runs the test.
func (t Test) FirstTier() Tier {
	switch t.Tier {
	case FullOnly, Heavy:
		return Full
	case ExtraTier:
		return Extra
	default:
		return Quick
	}
}

// Tests returns the tests that a test file declares.
func Tests(file *ast.File) ([]Test, error) {
	var tests []Test
	for _, decl := range file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok || !isTest(fn) {
			continue
		}
		test, err := parseTest(fn)
		if err != nil {
			return nil, err
		}
		tests = append(tests, test)
	}

	for _, example := range doc.Examples(file) {
		if example.Output != "" || example.EmptyOutput {
			tests = append(tests, Test{Name: "Example" + example.Name})
		}
	}

	return tests, nil
}

// raceSoakOnly reports whether a test file applies RaceSoakOnly to its whole package.
func raceSoakOnly(file *ast.File) bool {
	return file.Doc != nil && slices.ContainsFunc(file.Doc.List, func(c *ast.Comment) bool { return Directive(c.Text) == RaceSoakOnly })
}

func isTest(fn *ast.FuncDecl) bool {
	name := fn.Name.Name
	return fn.Recv == nil && name != "TestMain" && (strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz"))
}

func parseTest(fn *ast.FuncDecl) (Test, error) {
	test := Test{Name: fn.Name.Name}
	if fn.Doc == nil {
		return test, nil
	}

	for _, comment := range fn.Doc.List {
		if !strings.HasPrefix(comment.Text, "//weir:") {
			continue
		}

		var field *Directive
		switch Directive(comment.Text) {
		case ExtraTier, FullOnly, Heavy:
			field = &test.Tier
		case RaceSoakOnly, NoRace, Race:
			field = &test.Race
		default:
			return test, fmt.Errorf("%s has the unknown directive %s", test.Name, comment.Text)
		}

		if *field != "" {
			return test, fmt.Errorf("%s has both %s and %s", test.Name, *field, comment.Text)
		}

		*field = Directive(comment.Text)
	}

	return test, nil
}

// startsGoroutines reports whether a file has a go statement, or calls a function that starts a
// goroutine, such as WaitGroup.Go or time.AfterFunc.
func startsGoroutines(file *ast.File) (found bool) {
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			found = true
		case *ast.SelectorExpr:
			found = found || n.Sel.Name == "Go" || n.Sel.Name == "AfterFunc"
		}
		return !found
	})
	return found
}
