package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/doctor"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

func TestDoctorCommand(t *testing.T) {
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o700); err != nil {
		t.Fatal(err)
	}

	var out, errOut bytes.Buffer
	code := run([]string{"doctor", "--json", "--data", dir}, &out, &errOut)
	var found []doctor.Finding
	if err := json.Unmarshal(out.Bytes(), &found); err != nil || len(found) < 8 {
		t.Fatalf("%v: %s", err, out.String())
	}
	if want := map[bool]int{true: exit.Failed, false: exit.OK}[doctor.Worst(found) == doctor.Error]; code != want {
		t.Errorf("exit code %d, want %d: %s", code, want, errOut.String())
	}
	if err := os.WriteFile(filepath.Join(dir, "x.key"), nil, 0o644); err != nil {
		t.Fatal(err)
	}

	out.Reset()
	if code := run([]string{"doctor", "--data", dir}, &out, &errOut); code != exit.Failed || !strings.Contains(out.String(), "chmod 600") {
		t.Errorf("a key that others can read: exit code %d\n%s", code, out.String())
	}

	bad := filepath.Join(dir, "weir.yaml")
	if err := os.WriteFile(bad, []byte("data: /x\nepocs: 1s\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	errOut.Reset()
	if code := run([]string{"doctor", "--config", bad}, &out, &errOut); code != exit.Usage || !strings.Contains(errOut.String(), "line 2") {
		t.Errorf("an unknown key: exit code %d\n%s", code, errOut.String())
	}
}

func TestPlanCommand(t *testing.T) {
	var out, errOut bytes.Buffer
	if code := run([]string{"plan", "--trace", "/nowhere"}, &out, &errOut); code != exit.Failed {
		t.Errorf("no file: exit code %d", code)
	}
	if code := run([]string{"plan"}, &out, &errOut); code != exit.Usage {
		t.Errorf("no trace: exit code %d", code)
	}
}

// The commands that the guide mentions exist.
func TestCommandsOfTheGuide(t *testing.T) {
	for _, args := range [][]string{{"alert", "list"}, {"alert", "test"}, {"alert", "rules"}, {"group", "lag"}, {"doctor"}, {"support-bundle"}, {"plan"}} {
		var out, errOut bytes.Buffer
		if code := run(append(args, "--help"), &out, &errOut); code != exit.OK || !strings.Contains(out.String(), "Usage:") {
			t.Errorf("weir %s: exit code %d: %s", strings.Join(args, " "), code, errOut.String())
		}
	}
}
