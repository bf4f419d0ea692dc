package lint

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// runInstaller runs a copy of tests/install.sh as if it were root. The path has only basic programs
// and the given scripts, so that nothing is installed. It returns the output and the log.
func runInstaller(t *testing.T, scripts map[string]string) (output, log string, err error) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	root := t.TempDir()
	installer, err := os.ReadFile("../install.sh")
	must(err)
	must(os.MkdirAll(root+"/tests/browser/node_modules", 0o755))
	must(os.WriteFile(root+"/tests/install.sh", installer, 0o644))
	must(os.WriteFile(root+"/tests/packages.txt", []byte("first\nsecond\n"), 0o644))
	must(os.WriteFile(root+"/tests/browser/package-lock.json", nil, 0o644))

	programs := t.TempDir()
	for _, name := range []string{"cat", "cmp", "cp", "dirname", "grep", "mkdir", "rm"} {
		path, err := exec.LookPath(name)
		must(err)
		must(os.Symlink(path, filepath.Join(programs, name)))
	}
	scripts["id"] = "echo 0"
	for name, script := range scripts {
		must(os.WriteFile(filepath.Join(programs, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755))
	}

	command := exec.CommandContext(t.Context(), "/bin/sh", root+"/tests/install.sh")
	command.Env = []string{"PATH=" + programs}
	printed, err := command.CombinedOutput()
	logged, _ := os.ReadFile(root + "/build/install.log") // absent if nothing was installed
	return string(printed), string(logged), err
}

func TestInstallerPrintsOneLine(t *testing.T) {
	output, log, err := runInstaller(t, map[string]string{
		"dpkg-query": "exit 1",
		"apt-get":    `echo "apt-get $*"`,
		"node":       "echo v26.0.0",
		"npm":        "echo added",
	})
	if err != nil || strings.Count(output, "\n") != 1 {
		t.Errorf("the installer has printed %q (%v), want one line", output, err)
	}
	if !strings.Contains(log, "first second\nadded\n") {
		t.Errorf("the log lacks the output of the installation:\n%s", log)
	}
}

func TestInstallerReportsAnUnusableNode(t *testing.T) {
	for want, scripts := range map[string]map[string]string{
		"node is not on the PATH": {"npm": "echo added"},
		"node is v18.20.4":        {"npm": "echo added", "node": "echo v18.20.4"},
		"npm is not on the PATH":  {"node": "echo v26.0.0"},
	} {
		scripts["dpkg-query"] = "exit 1"
		scripts["apt-get"] = `echo "apt-get $*"`

		output, log, err := runInstaller(t, scripts)
		if err != nil || !strings.Contains(output, "Node.js 26 or newer") || !strings.Contains(output, want) {
			t.Errorf("the installer has printed %q (%v), want a warning that %s", output, err, want)
		}
		if !strings.HasSuffix(log, "first second\n") {
			t.Errorf("%s: want only the Debian packages to be installed:\n%s", want, log)
		}
	}
}

func TestInstallerShowsItsLogAfterAFailure(t *testing.T) {
	output, _, err := runInstaller(t, map[string]string{
		"dpkg-query": "exit 1",
		"apt-get":    "echo no mirror; exit 100",
	})
	if err == nil || !strings.Contains(output, "no mirror") {
		t.Errorf("the installer has printed %q (%v), want a failure with apt's output", output, err)
	}
}

func TestInstallerContinuesWithoutDpkg(t *testing.T) {
	output, _, err := runInstaller(t, map[string]string{})
	if err != nil || !strings.Contains(output, "has no dpkg") {
		t.Errorf("the installer has printed %q (%v), want a warning", output, err)
	}
}
