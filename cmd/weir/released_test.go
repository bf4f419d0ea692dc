package main

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

// Scripts written against the newest release keep working: each of its commands still exists, with
// each of its flags. The list has one line for each command, with the flags that its help shows.
func TestReleasedCommands(t *testing.T) {
	lists, err := filepath.Glob("testdata/commands-*.list")
	if err != nil || len(lists) == 0 {
		t.Fatalf("no list of released commands: %v", err)
	}
	for _, list := range lists {
		t.Run(filepath.Base(list), func(t *testing.T) { checkReleasedCommands(t, list) })
	}
}

func checkReleasedCommands(t *testing.T, list string) {
	released, err := os.ReadFile(list)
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

// Scripts parse the output of weir version, so its shape and its JSON fields are those of the
// releases.
func TestReleasedVersionOutput(t *testing.T) {
	var text, asJSON bytes.Buffer
	if run([]string{"version"}, &text, io.Discard) != exit.OK || run([]string{"version", "--json"}, &asJSON, io.Discard) != exit.OK {
		t.Fatal("weir version failed")
	}

	var fields map[string]string
	if err := json.Unmarshal(asJSON.Bytes(), &fields); err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`^\d+\.\d+\.\d+(-[0-9a-f]{8}\+?)?$`).MatchString(fields["version"]) {
		t.Errorf("the version is %q", fields["version"])
	}
	if want := "weir " + fields["version"] + " (" + fields["go"] + ", " + fields["os"] + "/" + fields["arch"] + ")\n"; text.String() != want {
		t.Errorf("weir version prints %q, want %q", text.String(), want)
	}
}
