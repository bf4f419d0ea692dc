package guide

import (
	"errors"
	"strings"
	"testing"
)

func TestAdviceFindsFaults(t *testing.T) {
	const undo = "to go back, run on gw1:\n  weir group takeover web\n"
	const create = "weir volume create NAME SIZE"

	for _, c := range []struct {
		name, printed string
		act           func(a *Advice)
		want          string // a part of the only fault
	}{
		{"followed", undo, func(a *Advice) { a.Follow("go back") }, ""},
		{"typed", undo, typeOn("gw1", "weir group takeover web"), ""},
		{"ignored", undo, nil, "was not run on gw1"},
		{"wrong computer", undo, typeOn("p1", "weir group takeover web"), "was not run on gw1"},
		{"changed", undo, typeOn("gw1", "weir group takeover web --yes"), "was not run"},
		{"failed", "run:\n  weir fail\n", typeOn("p1", "weir fail"), "was not run on p1"},
		{"second command", "run on gw1:\n weir a\n weir b\n", typeOn("gw1", "weir a"), `"weir b"`},
		{"described", "Run this line on each source host before 14:00:\n weir a\n", typeOn("gw1", "weir a"), ""},
		{"unknown computer", "run on a node:\n  weir a\n", omit("weir a*"), "unknown computer"},
		{"data", "run:\n  weir a --data /x\n", omit("weir a*"), "has --data"},
		{"placeholder", "run:\n  weir a --disk web=PATH\n", omit("weir a*"), "has a placeholder"},
		{"invented path", "run:\n  weir a /path/to/x\n", omit("weir a*"), "has a placeholder"},
		{"in a sentence", "to go back, run weir group takeover\n", nil, "line of its own"},
		{"after a function", "f() {\n weir a\n}\nrun:\n weir b\n", nil, `"weir b"`},
		{"status", "weir gw1 (gateway): ok\n", nil, ""},
		{"omitted", undo, omit("weir group takeover *"), ""},
		{"outdated exception", "", omit("weir a*"), "nothing prints"},
		{"missed", "", func(a *Advice) { a.Transient("weir a", "a reason") }, ""},
		{"untried alternative", undo, func(a *Advice) { a.Alternative("weir *", "undo") }, "never run"},
		{"template", "run:\n  " + create, func(a *Advice) {
			a.Template(create)
			typeOn("p1", "weir volume create web 1G")(a)
		}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := &Advice{t: t, shells: map[string]Shell{}, places: map[string]string{}}
			a.Computer("p1", quietShell)
			a.Computer("gw1", quietShell, "each source host")

			a.Read("p1", c.printed)
			if c.act != nil {
				c.act(a)
			}

			faults := a.faults()
			if len(faults) != min(len(c.want), 1) || !strings.Contains(strings.Join(faults, ""), c.want) {
				t.Errorf("got the faults %q, want %q", faults, c.want)
			}
		})
	}
}

func quietShell(command string) (string, int, error) {
	if command == "weir fail" {
		return "", 1, errors.New("exit status 1")
	}
	return "", 0, nil
}

func typeOn(computer, command string) func(*Advice) {
	return func(a *Advice) { _, _, _ = a.shells[computer](command) }
}

func omit(pattern string) func(*Advice) {
	return func(a *Advice) { a.Omit(pattern, "a reason") }
}
