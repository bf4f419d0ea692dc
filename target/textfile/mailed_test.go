package textfile

import (
	"strings"
	"testing"
)

var ownTokens = []string{
	"weir-join-AQLx-9_kq0Zr7mW3--Tb2Yv8uHn4cJd6Lf1Sg5Ap0Ke9Xo_iUyRtEwQ3zMbNvC7xDl2Gh8Fj4Ks6Pa1Od5Iu9Yt0Re-Wq3Z",
	"weirpair1-MTAuMC4wLjE6ODQ4MiAxMC4wLjAuOS8yNCBBQkNERUZHSElKS0xNTk9QUVJTVFVWV1hZWg",
	"weir_ABCDEFGHIJKLMNOPQRSTUVW234",
}

// wrap puts a separator between pieces of the given width.
func wrap(text string, width int, separator string) string {
	if len(text) <= width {
		return text
	}
	return text[:width] + separator + wrap(text[width:], width, separator)
}

func TestMailedTokens(t *testing.T) {
	separators := []string{"\n", " \n  ", " ", "\n\n", "\n> ", "\n>> ", " > ", "=\n", "\u200b", "\u00ad", "\u00a0"}
	surroundings := []string{"X", `"X"`, "'X'", "“X”", "„X“", "«X»", "`X`", "```\nX\n```", "<X>", "> X", "> > X", "# from Kim\nX", "TOKEN='X' # new",
		"  weir setup source X", "> gw1$ sudo weir cluster join 'X' --data /var/lib/weir/gateway --name gw1",
		"Run this line:\n  weir pair join\nX --data DIR"}

	for _, want := range ownTokens {
		for _, width := range []int{5, 20, 72, 200} {
			for _, separator := range separators {
				for _, around := range surroundings {
					text := strings.Replace(around, "X", wrap(want, width, separator), 1)
					if got, err := Token([]byte(text)); got != want || err != nil {
						t.Errorf("%q is read as %q: %v", text, got, err)
					}
				}
			}
		}

		for form, b := range savedForms("> " + wrap(want, 20, "\n> ") + "\n") {
			if got, err := Token(b); got != want || err != nil {
				t.Errorf("%s: read as %q: %v", form, got, err)
			}
		}
	}
}

func TestOnlyOneOwnTokenIsJoined(t *testing.T) {
	for _, token := range ownTokens {
		for _, text := range []string{token + "\n" + token, "user\n" + token, token + "\nRegards, Kim", "hush\nmore"} {
			if got, err := Token([]byte(text)); err == nil {
				t.Errorf("%q is read as %q", text, got)
			}
		}
	}

	for text, want := range map[string]string{
		"Key " + ownTokens[2]: "Key " + ownTokens[2],
		"> hush":              "hush",
		"“hush”":              "hush",
		">hush":               ">hush",
	} {
		if got, err := Token([]byte(text)); got != want || err != nil {
			t.Errorf("%q is read as %q: %v", text, got, err)
		}
	}
}
