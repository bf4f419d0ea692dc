package main

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestMedian(t *testing.T) {
	for _, c := range []struct {
		in   []float64
		want float64
	}{{[]float64{3}, 3}, {[]float64{3, 1, 2}, 2}, {[]float64{4, 1, 2, 3}, 2.5}} {
		if got := median(c.in); got != c.want {
			t.Errorf("median of %v is %v, want %v", c.in, got, c.want)
		}
	}
}

func TestReplaceSection(t *testing.T) {
	path := filepath.Join(t.TempDir(), "doc.md")
	text := "# Title\n<!-- begin a -->\nold\n<!-- end a -->\nrest\n<!-- begin b -->\nstays\n<!-- end b -->\n"
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := replaceSection(path, "a", "new\n"); err != nil {
		t.Fatal(err)
	}

	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	want := "# Title\n<!-- begin a -->\n\nnew\n\n<!-- end a -->\nrest\n<!-- begin b -->\nstays\n<!-- end b -->\n"
	if string(got) != want {
		t.Errorf("file is %q, want %q", got, want)
	}
	if err := replaceSection(path, "c", ""); err == nil {
		t.Error("a section without marks was accepted")
	}
}

// The page has a section for each job of make bench, and no table outside those sections.
func TestMakeBenchProducesEveryTable(t *testing.T) {
	const page = "../../docs/dev/benchmarks.md"
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}

	content, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}

	list := regexp.MustCompile(`(?m)^BENCH_JOBS +\?= (.+)`).FindSubmatch(makefile)
	if list == nil {
		t.Fatal("the Makefile has no BENCH_JOBS")
	}

	rest := string(content)
	for job := range strings.FieldsSeq(string(list[1])) {
		head, foot, err := cutSection(rest, job)
		if err != nil {
			t.Fatal(err)
		}
		rest = head + foot
	}

	for first := range tableRows(rest) {
		t.Errorf("make bench does not produce the row %q", first)
	}

	if err := checkMarks(page, []string{"nothing"}); err == nil {
		t.Error("a job without a section was accepted")
	}
}

func TestAllTablesHaveOneOrigin(t *testing.T) {
	page, err := os.ReadFile("../../docs/dev/benchmarks.md")
	if err != nil {
		t.Fatal(err)
	}

	origins := regexp.MustCompile(`[^,]+, \d+ cores, go[\d.]+, commit \w+`).FindAllString(string(page), -1)
	if tables := strings.Count(string(page), "<!-- begin "); len(origins) != tables {
		t.Errorf("%d of %d sections name their processor and commit", len(origins), tables)
	}
	if origins = slices.Compact(origins); len(origins) != 1 {
		t.Errorf("the tables come from %q", origins)
	}
}

// A row must not appear below the name of a commit that it was not measured with.
func TestMergeRows(t *testing.T) {
	const rows, measured = "\n| a | 1 |\n| b | 2 |\n", "| b | 3 |\n"
	for above, want := range map[string]map[string][]string{
		machine():         {"a": {"a", "1"}, "b": {"b", "3"}},
		"commit 00000000": {"b": {"b", "3"}},
	} {
		if got := mergeRows(above+rows, measured); !maps.EqualFunc(got, want, slices.Equal) {
			t.Errorf("below %q: got %v, want %v", above, got, want)
		}
	}
}

// Every step of the workload has its reference figures.
func TestReference(t *testing.T) {
	script, err := os.ReadFile("../wire/steps.sh")
	if err != nil {
		t.Fatal(err)
	}
	for step := range reference {
		if !strings.Contains(string(script), " "+step+") ") {
			t.Errorf("steps.sh has no step %s", step)
		}
	}
}

// The code that the classes job replaces still exists.
func TestClassUses(t *testing.T) {
	for _, u := range append([]classUse{tagsIgnored}, classUses...) {
		if u.file == "" {
			continue
		}
		if _, err := u.source("../.."); err != nil {
			t.Errorf("%s: %v", u.name, err)
		}
	}
}
