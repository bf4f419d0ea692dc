package main

import (
	"io"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// TestFirstHelpScreen checks that weir --help names every command for users, and the manual.
func TestFirstHelpScreen(t *testing.T) {
	var out strings.Builder
	run([]string{"--help"}, &out, &out)
	wanted := []string{api.ManualPath, "--standby", "\nMeasure and tune: bench, explain, plan, trace, train\n"}
	for _, c := range newRoot(io.Discard, io.Discard).Commands() {
		if c.GroupID != tuningTask {
			wanted = append(wanted, "\n  "+c.Name()+" ")
		}
	}
	for _, want := range wanted {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the help lacks %q:\n%s", want, &out)
		}
	}
	if name := manPagesCommand().Name(); strings.Contains(out.String(), name) {
		t.Errorf("the help shows the internal command %s", name)
	}
}
