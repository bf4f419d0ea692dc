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
//weir:no-race
func TestB(t *testing.T) {}
func (x) TestMethod() {}
func FuzzC(f *testing.F) {}
func BenchmarkD(b *testing.B) {}
func ExampleE() {}
func ExampleF() {
	// Output: f
}`))
	if want := []Test{{Name: "TestA"}, {"TestB", FullOnly, NoRace}, {Name: "FuzzC"}, {Name: "ExampleF"}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}

	for _, directives := range []string{"//weir:full\n", "//weir:full-only\n//weir:extra\n"} {
		if _, err := Tests(parse(t, directives+"func TestA(t *testing.T) {}")); err == nil {
			t.Errorf("%q is accepted", directives)
		}
	}
}

func TestModes(t *testing.T) {
	concurrent, cluster := &Package{Concurrent: true}, &Package{Concurrent: true, RaceSoakOnly: true}
	long, short, race := Mode{}, Mode{Short: true}, Mode{Short: true, Race: true}
	type byTier [4][]Mode
	for _, c := range []struct {
		pkg       *Package
		directive Directive
		want      byTier
	}{
		{concurrent, "", byTier{{short}, {race}, {long, race}, {race}}},
		{concurrent, RaceSoakOnly, byTier{{short}, nil, {long}, {race}}},
		{concurrent, NoRace, byTier{{short}, nil, {long}}},
		{concurrent, ExtraTier, byTier{nil, {short, race}, {long, race}, {race}}},
		{concurrent, FullOnly, byTier{nil, nil, {long, race}, {race}}},
		{concurrent, Heavy, byTier{nil, nil, {long}}},
		{cluster, "", byTier{{short}, nil, {long}, {race}}},
		{cluster, Race, byTier{{short}, {race}, {long, race}, {race}}},
		{&Package{}, "", byTier{{short}, nil, {long}}},
		{&Package{Path: "tests/system", Concurrent: true}, ExtraTier, byTier{nil, {short}, {long}}},
	} {
		tests, err := Tests(parse(t, string(c.directive)+"\nfunc TestA(t *testing.T) {}"))
		if err != nil {
			t.Fatal(err)
		}
		for tier, want := range c.want {
			if got := c.pkg.Modes(tests[0], Tier(tier)); !slices.Equal(got, want) {
				t.Errorf("%+v with %q in tier %d: got %+v, want %+v", c.pkg, c.directive, tier, got, want)
			}
		}
	}
}

func TestStartsGoroutines(t *testing.T) {
	for body, want := range map[string]bool{
		"go f()":               true,
		"wg.Go(f)":             true,
		"time.AfterFunc(d, f)": true,
		"mu.Lock()":            false,
	} {
		if got := startsGoroutines(parse(t, "func f() { "+body+"; x.Y() }")); got != want {
			t.Errorf("%s: got %v, want %v", body, got, want)
		}
	}
}
