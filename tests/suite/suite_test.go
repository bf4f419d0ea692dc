package suite

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"testing"
)

func parse(t *testing.T, declarations string) *ast.File {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "x_test.go", "package x\n"+declarations, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestTests(t *testing.T) {
	got, err := Tests(parse(t, `
func TestMain(m *testing.M) {}
func TestA(t *testing.T) {}

// TestB is slow.
//
//weir:full-only
func TestB(t *testing.T) {}
func (x) TestMethod() {}
func FuzzC(f *testing.F) {}
func BenchmarkD(b *testing.B) {}
func ExampleE() {}
func ExampleF() {
	// Output: f
}`))
	if want := []Test{{"TestA", ""}, {"TestB", FullOnly}, {"FuzzC", ""}, {"ExampleF", ""}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	for _, directives := range []string{"//weir:full\n", "//weir:full-only\n//weir:no-race\n"} {
		if _, err := Tests(parse(t, directives+"func TestA(t *testing.T) {}")); err == nil {
			t.Errorf("%q is accepted", directives)
		}
	}
}

func TestRace(t *testing.T) {
	concurrent, sequential := &Package{Concurrent: true}, &Package{}
	for _, c := range []struct {
		pkg         *Package
		directive   Directive
		quick, full bool
	}{
		{concurrent, "", true, true},
		{concurrent, RaceFullOnly, false, true},
		{concurrent, NoRace, false, false},
		{&Package{Concurrent: true, RaceFullOnly: true}, "", false, true},
		{&Package{Concurrent: true, RaceFullOnly: true}, Race, true, true},
		{sequential, "", false, true},
		{&Package{Path: "tests/system", Concurrent: true}, "", false, false},
	} {
		test := Test{Directive: c.directive}
		if quick, full := c.pkg.Race(test, Quick), c.pkg.Race(test, Full); quick != c.quick || full != c.full {
			t.Errorf("%+v with %q: quick %v, full %v", c.pkg, c.directive, quick, full)
		}
	}
}

func TestStartsGoroutines(t *testing.T) {
	for body, want := range map[string]bool{"go f()": true, "wg.Go(f)": true, "time.AfterFunc(d, f)": true, "mu.Lock()": false} {
		if got := startsGoroutines(parse(t, "func f() { "+body+"; x.Y() }")); got != want {
			t.Errorf("%s: got %v, want %v", body, got, want)
		}
	}
}
