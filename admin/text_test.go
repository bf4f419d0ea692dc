package admin

import (
	"strings"
	"testing"
)

func TestTextIsChecked(t *testing.T) {
	f := newFake()
	_, h := start(t, f, true)
	for _, tc := range []struct {
		body string
		want int
	}{
		{`{"name":"vol` + "\u202e" + `ume","role":"viewer"}`, 400},
		{`{"name":"vol\u2066ume","role":"viewer"}`, 400},
		{`{"name":"x","role":"viewer","` + "\u200f" + `":1}`, 400},
		{`{"name":"bell\u0007","role":"viewer"}`, 400},
		{`{"name":"bad` + "\xff" + `utf8","role":"viewer"}`, 400},
		{`{"name":"naïve 名","role":"viewer"}`, 201},
	} {
		resp, text := call(t, h, "POST", "/tokens", tc.body)
		if resp.StatusCode != tc.want || tc.want == 400 && strings.Contains(text, "\u202e") {
			t.Errorf("%q: %d %s", tc.body, resp.StatusCode, text)
		}
	}

	if resp, text := call(t, h, "POST", "/users", `{"name":"eve","role":"viewer","password":"correct `+"\u200f"+` horse battery"}`); resp.StatusCode != 201 {
		t.Errorf("a password may be anything: %d %s", resp.StatusCode, text)
	}
}

// FuzzCheckText checks that no body makes the check panic.
func FuzzCheckText(f *testing.F) {
	f.Add([]byte(`{"a":["b",{"c":"\u202e"}]}`))
	f.Add([]byte("\xff"))
	f.Fuzz(func(_ *testing.T, b []byte) { _ = checkText(b) })
}
