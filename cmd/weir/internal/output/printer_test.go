package output

import (
	"strings"
	"testing"
)

func TestPlain(t *testing.T) {
	for in, want := range map[string]string{
		"":                      "",
		"Käse, 日本.txt":          "Käse, 日本.txt",
		"a\tb\n":                "a\tb\n",
		"\x1b]0;owned\a\x1b[2J": `\x1b]0;owned\x07\x1b[2J`,
		"\u009b31m":             `\x9b31m`,
		"a\r\x7f":               `a\x0d\x7f`,
		"exe\u202etxt":          `exe\u202etxt`,
	} {
		if got := Escape(in, "\t\n"); got != want {
			t.Errorf("%q becomes %q, want %q", in, got, want)
		}
	}
}

// A message of several lines stays in its cell, and is readable there.
func TestRowJoinsLines(t *testing.T) {
	var out strings.Builder
	err := Text(&out, func(p *Printer) { p.Row("the node is down\nstart it", "to see why:\n  weir status", "\x1b") })
	if want := "the node is down; start it  to see why: weir status  \\x1b\n"; err != nil || out.String() != want {
		t.Errorf("got %q, %v; want %q", out.String(), err, want)
	}
}
