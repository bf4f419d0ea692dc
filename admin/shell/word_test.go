package shell

import (
	"os/exec"
	"testing"
)

func TestShellReadsOneWord(t *testing.T) {
	for _, s := range []string{"", "/srv/a.img", "a b", `it's "so"`, "a;echo b", "$(echo a)", "a`echo b`c", "a,b", "a\nb\n", "*", "~", `a\b`, "#a", "ä"} {
		out, err := exec.Command("sh", "-c", "set -- "+Word(s)+`; printf '%s %s' $# "$1"`).Output()
		if err != nil || string(out) != "1 "+s {
			t.Errorf("%q came as %q, %v", s, out, err)
		}
	}
}
