package api

import "testing"

func TestHomeNamesReplace(t *testing.T) {
	names := HomeNames{
		"gw1-main":     {Title: "gw1/main", InCommands: true},
		"gw2/gw1-main": {Title: "gw1/main", InCommands: true},
		"gw3-main":     {Title: "gw3/main"},
	}

	for message, want := range map[string]string{
		"group gw1-main: it lags":           "group gw1/main: it lags",
		"Group gw2/gw1-main.":               "Group gw1/main.",
		"the failback of machine gw1-main":  "the failback of group gw1/main",
		"group gw1-main-2 was created":      "group gw1-main-2 was created",
		"moved to /data/groups/gw1-main":    "moved to /data/groups/gw1-main",
		Step("run", "weir wait gw1-main"):   Step("run", "weir wait gw1/main"),
		Step("run", "virsh start gw1-main"): Step("run", "virsh start gw1-main"),

		Step("group gw3-main", "weir group delete gw3-main"): Step("group gw3/main", "weir group delete gw3-main"),
	} {
		if got := names.Replace(message); got != want {
			t.Errorf("%q became %q, want %q", message, got, want)
		}
	}
}
