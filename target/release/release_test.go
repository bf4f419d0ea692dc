package release

import (
	"errors"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for greeting, refusal := range map[string]string{
		"":                               "gateway gw1 does not name its release, so it is too old",
		Greeting:                         "",
		OldestPeer + "-1a2b3c4d+":        "",
		"99.0.0; oldest=" + Current:      "",
		"99.0.0; oldest=0.8.0; more=yes": "",
		"0.8.0-1a2b3c4d":                 "gateway gw1 runs release 0.8.0, which is too old for release " + Current + ". Upgrade it to " + OldestPeer + " first",
		"99.0.0; oldest=98.0.0":          "for which release " + Current + " is too old. Upgrade the older program to 98.0.0 first",
		"new\nline":                      `"new\nline", which is not a release`,
	} {
		err := Check("gateway gw1", greeting)
		if refusal == "" && err != nil {
			t.Errorf("%q is refused: %v", greeting, err)
		}
		if refusal != "" && (!errors.Is(err, ErrIncompatible) || !strings.Contains(err.Error(), refusal)) {
			t.Errorf("%q: %v, want %q", greeting, err, refusal)
		}
	}
}

func TestCompare(t *testing.T) {
	for _, ordered := range [][2]string{{"0.9.0-ffff", "0.10.0"}, {"0.99.9-ffff", "1.0.0-aaaa"}, {"", "0.3.0"}} {
		if a, b := ordered[0], ordered[1]; Compare(a, b) >= 0 || Compare(b, a) <= 0 {
			t.Errorf("%q is not before %q", a, b)
		}
	}
	if Compare("0.3.0-aaaa", "0.3.0-bbbb+") != 0 {
		t.Error("two builds of one release differ")
	}
}

func FuzzCheck(f *testing.F) {
	f.Add(Greeting)
	f.Add("0.7.0-1a2b3c4d+")
	f.Fuzz(func(t *testing.T, greeting string) {
		if err := Check("the caller", greeting); err != nil && (len(err.Error()) > 1000 || strings.Contains(err.Error(), "\n")) {
			t.Errorf("the message is not one short line: %q", err)
		}
	})
}
