package guide

import (
	"slices"
	"testing"
)

func TestCommands(t *testing.T) {
	got := commands("Text.\n\n    not run\n\n    gw$ one \\\n      two\n    said\n    $ three\nText.\n    not shown\n")
	want := []command{{5, "gw", "one \\\n      two", "    said\n"}, {8, "", "three", ""}}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestCommandsOfSections(t *testing.T) {
	got := commands("    $ one\n## A\n    $ two\n    said\n## B\n    $ three\n    other\n", "A")
	if want := []command{{3, "", "two", "    said\n"}}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		shown, printed string
		want           bool
	}{
		{"", "", true},
		{"", "a word\n", false},
		{"  point 7, 1.5 MiB,   1m5s ago\n\n", "point 12, 512 B, 300ms ago", true},
		{"lag 5s\n", "lag none\n", false},
		{"3 disks\n", "3 desks\n", false},
		{"a … d\n", "a b c d\n", true},
		{"a … d\n", "a b\nc d\n", false},
		{"…\nb\n…\n", "a\na\nb\n", true},
		{"a\nb\n", "b\na\n", false},
		{"a\n", "a\nb\n", false},
		{"a.c\n", "abc\n", false},
	} {
		if got := matches(c.shown, c.printed); got != c.want {
			t.Errorf("shown %q, printed %q: %v, want %v", c.shown, c.printed, got, c.want)
		}
	}
}
