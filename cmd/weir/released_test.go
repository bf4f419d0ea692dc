package main

import (
	"io"
	"os"
	"strings"
	"testing"
)

// Scripts that were written against a release go on working: each of its commands is there, with each of its flags.
func TestReleasedCommands(t *testing.T) {
	released, err := os.ReadFile("testdata/commands-0.1.0.list")
	if err != nil {
		t.Fatal(err)
	}
	root := newRoot(io.Discard, io.Discard)
	for line := range strings.Lines(string(released)) {
		name, flags, _ := strings.Cut(line, ":")
		c, rest, err := root.Find(strings.Fields(name))
		if err != nil || len(rest) > 0 {
			t.Errorf("weir %s is gone: %v", name, err)
			continue
		}
		c.Flags().AddFlagSet(c.InheritedFlags())
		for _, flag := range strings.Fields(flags) {
			if long, ok := strings.CutPrefix(flag, "--"); ok && c.Flag(long) == nil || !ok && c.Flags().ShorthandLookup(flag[1:]) == nil {
				t.Errorf("weir %s has lost %s", name, flag)
			}
		}
	}
}
