package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestPathHasSystemPrograms(t *testing.T) {
	if path := os.Getenv("PATH"); !slices.Contains(filepath.SplitList(path), "/usr/sbin") {
		t.Errorf("PATH is %s", path)
	}
}

// The test starts its own binary beside a source file that assigns a tier to
// TestPathHasSystemPrograms.
func TestSlowerTiersAreSkipped(t *testing.T) {
	const subject = "TestPathHasSystemPrograms"
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	skipOthers := "-test.skip=^Test[^P]"
	for _, c := range []struct {
		directive, flag string
		runs            bool
	}{
		{"//weir:no-race", skipOthers, true},
		{"//weir:extra", skipOthers, false},
		{"//weir:heavy", skipOthers, false},
		{"//weir:heavy", "-test.run=" + subject, true},
	} {
		cmd := exec.CommandContext(t.Context(), binary, "-test.v", c.flag)
		cmd.Dir = t.TempDir()
		cmd.Env = append(os.Environ(), "PATH=/usr/bin")

		source := "package x\n" + c.directive + "\nfunc " + subject + "() {}"
		if err := os.WriteFile(filepath.Join(cmd.Dir, "x_test.go"), []byte(source), 0o600); err != nil {
			t.Fatal(err)
		}

		out, err := cmd.CombinedOutput()
		ran := strings.Contains(string(out), "--- PASS: "+subject)
		reported := strings.Contains(string(out), "slower tiers: "+subject)
		if err != nil || ran != c.runs || reported == c.runs {
			t.Errorf("%+v: %v\n%s", c, err, out)
		}
	}
}
