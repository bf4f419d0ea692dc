package shell

import (
	"os/exec"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func TestShellReadsOneWord(t *testing.T) {
	for shell, words := range map[string][]string{
		"sh":   {"", "/srv/a.img", "a b", `it's "so"`, "a;echo b", "$(echo a)", "a`echo b`c", "a,b", "*", "~", `a\b`, "#a", "ä", "=ls", "{a,b}"},
		"bash": {"a\nb\n", "\x1b[2J", "caf\xe9", "a\u202eb", "\n'\t", "a!b"},
	} {
		for _, s := range words {
			command := Join("set", "--", s)
			if !utf8.ValidString(command) || strings.ContainsFunc(command, func(r rune) bool { return !unicode.IsPrint(r) }) {
				t.Errorf("the command %q is not printable", command)
			}
			out, err := exec.Command(shell, "-c", command+`; printf '%s %s' $# "$1"`).Output()
			if err != nil || string(out) != "1 "+s {
				t.Errorf("%s read %q as %q, %v", shell, s, out, err)
			}
		}
	}
}
