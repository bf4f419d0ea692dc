package main

import (
	"cmp"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/tests/testenv"
)

func withoutSpace(text string) string { return strings.Join(strings.Fields(text), "") }

// formatManPage returns the text that groff displays for a page, without white space. A warning
// fails the test.
func formatManPage(t *testing.T, path string) string {
	t.Helper()
	var warnings strings.Builder
	cmd := exec.Command("groff", "-man", "-ww", "-Kutf8", "-Tutf8", "-P-cbou", path)
	cmd.Stderr = &warnings
	out, err := cmd.Output()
	if err != nil || warnings.Len() > 0 {
		t.Errorf("formatting %s: %v\n%s", path, err, &warnings)
	}
	return withoutSpace(string(out))
}

// TestManPages checks that the formatted pages contain the usage, description, flags and examples
// of every command unchanged.
//
//weir:full-only
func TestManPages(t *testing.T) {
	testenv.Need(t, "groff")
	dir := t.TempDir()
	if code := run([]string{"__man", dir, "2026-01-01"}, t.Output(), t.Output()); code != exit.OK {
		t.Fatalf("exit code %d", code)
	}

	var check func(c *cobra.Command, page string)
	check = func(c *cobra.Command, page string) {
		usage := c.UseLine() // LocalFlags merges the inherited flags, which changes this line
		c.LocalFlags().VisitAll(showAsSwitch)
		for _, want := range []string{usage, cmp.Or(c.Long, c.Short), c.LocalFlags().FlagUsages(), c.Example} {
			if !strings.Contains(page, withoutSpace(want)) {
				t.Errorf("the page of %s lacks:\n%s", c.CommandPath(), want)
			}
		}
		for _, sub := range c.Commands() {
			check(sub, page)
		}
	}

	index := formatManPage(t, filepath.Join(dir, "weir.1"))
	for _, c := range newRoot(io.Discard, io.Discard).Commands() {
		if !strings.Contains(index, "weir-"+c.Name()+"(1)") {
			t.Errorf("weir(1) does not refer to the page of %s", c.CommandPath())
		}
		check(c, formatManPage(t, filepath.Join(dir, "weir-"+c.Name()+".1")))
	}
}
