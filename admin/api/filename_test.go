package api

import (
	"testing"
	"unicode/utf8"
)

var escapedPaths = map[string]string{
	"/etc/motd":           "/etc/motd",
	"Données":             "Données",
	`back\slash`:          `back\slash`,
	"two\nlines":          "two\nlines",
	"\ufffd":              "\ufffd",
	`dev-disk-by\x2duuid`: `dev-disk-by\x2duuid`,
	"caf\xe9":             `caf\xe9`,
	`caf\xe9`:             `caf\x5cxe9`,
	`\x5c`:                `\x5cx5c`,
	"\\\xe9":              `\\xe9`,
}

func TestEscapePath(t *testing.T) {
	for path, want := range escapedPaths {
		if got := EscapePath(path); got != want {
			t.Errorf("EscapePath(%q) = %q, want %q", path, got, want)
		}
	}
}

func FuzzEscapePath(f *testing.F) {
	for path := range escapedPaths {
		f.Add(path)
	}
	f.Fuzz(func(t *testing.T, path string) {
		if escaped := EscapePath(path); !utf8.ValidString(escaped) || UnescapePath(escaped) != path {
			t.Errorf("%q is escaped as %q, which stands for %q", path, escaped, UnescapePath(escaped))
		}
	})
}
