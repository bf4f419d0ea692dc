package api

import (
	"slices"
	"testing"
)

func servedGroup(name string, volumes ...string) FailbackMachine {
	return FailbackMachine{
		Name:    "gw1-" + name,
		Home:    "gw1",
		Served:  true,
		Aliases: append([]string{name, "gw1/" + name, "dr/gw1-" + name}, volumes...),
	}
}

func TestNamesOfAFailback(t *testing.T) {
	shop, mail, replaced := servedGroup("shop", "web", "db"), servedGroup("mail", "box"), servedGroup("shop", "web")
	replaced.Home = "gw3"
	for _, c := range []struct {
		scope          string
		machines       []FailbackMachine
		title, command string
		foundBy        []string
	}{
		{"gw1", []FailbackMachine{shop, mail}, "gateway gw1", "weir failback gw1", []string{"gw1", "box", "gw1-mail"}},
		{"gw1", []FailbackMachine{replaced}, "gateway gw1", "weir failback gw1", []string{"gw1", "gw3"}},
		{"gw1-shop", []FailbackMachine{shop}, "group gw1/shop", "weir failback gw1/shop", []string{"gw1/shop", "db", "gw1"}},
		{"gw1", []FailbackMachine{{Name: "gw1", Home: "gw1"}}, "machine gw1", "weir failback gw1", []string{"gw1"}},
	} {
		run := FailbackRun{ID: "first", FailbackScope: FailbackScope{Machine: c.scope}, Machines: c.machines}
		if run.Title() != c.title || run.Command() != c.command {
			t.Errorf("got %q and %q, want %q and %q", run.Title(), run.Command(), c.title, c.command)
		}
		for _, name := range c.foundBy {
			if found, err := (FailbackScope{Machine: name}).Find([]FailbackRun{run}); found.ID != run.ID {
				t.Errorf("%s does not find the failback of %s: %v", name, c.title, err)
			}
		}
	}
}

func TestOneStepAttachesAllVolumes(t *testing.T) {
	run := FailbackRun{Machines: []FailbackMachine{servedGroup("shop", "web", "db"), servedGroup("mail", "box")}}
	for i := range run.Machines {
		run.Machines[i].Finished = []string{"start"}
	}

	want := Step("to print the steps that attach the volumes at home, run on gw1", "weir volume attach web db box")
	if got := run.HostSteps(); !slices.Equal(got, []string{want}) {
		t.Errorf("got %q", got)
	}
}
