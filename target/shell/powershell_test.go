package shell

import "testing"

func TestPowerShell(t *testing.T) {
	for in, want := range map[string]string{
		"gw1.example":             "gw1.example",
		"10.0.0.5":                "10.0.0.5",
		"iqn.2026-11.io.weir:web": "iqn.2026-11.io.weir:web",
		"":                        "''",
		"1.10":                    "'1.10'",
		"0x10":                    "'0x10'",
		"-a":                      "'-a'",
		"a,b":                     "'a,b'",
		"::1":                     "'::1'",
		"$(a);b":                  "'$(a);b'",
		"it's":                    "'it''s'",
		"a’;b":                    "'a’’;b'",
	} {
		if got := PowerShell(in); got != want {
			t.Errorf("%q: got %s, want %s", in, got, want)
		}
	}
}
