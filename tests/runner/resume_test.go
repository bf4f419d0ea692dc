package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// sampleModule has a unit test that reads a page, one that does not, and a test that runs the
// product. Each test appends its name and seed to the file $RUNS, and fails if $FAILING names it.
var sampleModule = map[string]string{
	"go.mod":    "module sample\ngo 1.24\n",
	"page.md":   "text",
	"script.sh": "true",
	"record/record.go": `package record
import ("fmt"; "os"; "testing")
func Run(t *testing.T) {
	f, _ := os.OpenFile(os.Getenv("RUNS"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	fmt.Fprintln(f, t.Name(), os.Getenv("WEIR_SEED"))
	if t.Name() == os.Getenv("FAILING") { t.Fail() }
}`,
	"unit/unit_test.go": `package unit
import ("os"; "testing"; "sample/record")
func TestPage(t *testing.T) { record.Run(t); os.ReadFile("../page.md"); os.ReadDir("../pages") }
func TestPlain(t *testing.T) { record.Run(t) }`,
	"tests/harness/harness.go": "package harness",
	"tests/system/system_test.go": `package system
import ("testing"; "sample/record"; _ "sample/tests/harness")
func TestProduct(t *testing.T) { record.Run(t) }`,
	"bin/product": "first build",
}

//weir:extra
//weir:no-race
func TestResumeRepeatsOnlyWhatAChangeCanAffect(t *testing.T) {
	runs := filepath.Join(t.TempDir(), "runs")
	t.Chdir(t.TempDir())
	t.Setenv("RUNS", runs)
	t.Setenv(product.variable, "bin/product")

	write := func(name, content string) {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
	}

	for name, content := range sampleModule {
		write(name, content)
	}

	const all, piece = "TestPage TestPlain TestProduct", "-run Test"
	seed := ""
	for _, step := range []struct {
		name, file, content, args, failing, want string
		newSeed                                  bool
	}{
		{name: "start", failing: "TestPlain", want: all, newSeed: true},
		{name: "after a failure", args: piece, want: "TestPlain"},
		{name: "product", file: "bin/product", content: "second build", args: piece, want: "TestProduct"},
		{name: "opened file", file: "page.md", content: "other text", args: piece, want: "TestPage TestProduct"},
		{name: "listed directory", file: "pages/new.md", args: piece, want: "TestPage TestProduct"},
		{name: "script", file: "script.sh", content: "false", args: piece, want: all},
		{name: "test data", file: "unit/testdata/a.md", args: piece, want: all},
		{
			name:    "test binary",
			file:    "unit/more_test.go",
			content: "package unit\nfunc init() { println() }",
			args:    piece,
			want:    "TestPage TestPlain",
		},
		{name: "flags", args: "./... -- -test.short", want: all},
		{name: "completion"},
		{name: "next run", want: all, newSeed: true},
	} {
		if step.file != "" {
			write(step.file, step.content)
		}

		write(runs, "")
		t.Setenv("FAILING", step.failing)
		opt, err := parseFlags(strings.Fields("-full -resume " + step.args))
		if err != nil {
			t.Fatal(err)
		}
		if passed, err := run(t.Context(), opt); err != nil || passed != (step.failing == "") {
			t.Fatalf("%s: passed is %v, with the error %v", step.name, passed, err)
		}

		text, err := os.ReadFile(runs)
		if err != nil {
			t.Fatal(err)
		}

		var names []string
		previous := seed
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			names, seed = append(names, fields[0]), fields[1]
		}

		slices.Sort(names)
		if got := strings.Join(names, " "); got != step.want || (seed != previous) != step.newSeed {
			t.Fatalf("%s: ran %q with seed %s after seed %s, want %q", step.name, got, seed, previous, step.want)
		}
	}
}
