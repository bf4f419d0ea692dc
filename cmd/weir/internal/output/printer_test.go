package output

import "testing"

func TestPlain(t *testing.T) {
	for in, want := range map[string]string{
		"": "", "Käse, 日本.txt": "Käse, 日本.txt", "a\tb\n": "a\tb\n",
		"\x1b]0;owned\a\x1b[2J": `\x1b]0;owned\x07\x1b[2J`, "\u009b31m": `\x9b31m`, "a\r\x7f": `a\x0d\x7f`,
		"exe\u202etxt": `exe\u202etxt`,
	} {
		if got := Escape(in, "\t\n"); got != want {
			t.Errorf("%q becomes %q, want %q", in, got, want)
		}
	}
}
