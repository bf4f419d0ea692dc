package main

import (
	"io"
	"os"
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
		if c.GroupID != tuningTask && !c.Hidden {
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

// TestHelpScreen compares a whole screen, so that it notices a new layout of cobra or pflag.
func TestHelpScreen(t *testing.T) {
	want, err := os.ReadFile("testdata/restore.help")
	if err != nil {
		t.Fatal(err)
	}
	if got, _, _ := weir(t.Context(), "restore --help"); got != string(want) {
		t.Errorf("the help differs from testdata/restore.help:\n%s", got)
	}
}

// The ten commands of a volume's life come before everything but the first line.
func TestHelpStartsWithAVolumesLife(t *testing.T) {
	help, _, _ := weir(t.Context(), "--help")
	for _, line := range strings.Split(help, "\n")[3:13] {
		if !strings.HasPrefix(line, "  weir ") {
			t.Errorf("%q is not one of the ten commands:\n%s", line, help)
		}
	}
}

func TestVersionFlag(t *testing.T) {
	want, _, _ := weir(t.Context(), "version")
	if got, _, code := weir(t.Context(), "--version"); got != want || code != 0 {
		t.Errorf("exit code %d and %q, want %q", code, got, want)
	}
}
