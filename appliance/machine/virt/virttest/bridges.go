package virttest

import (
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

//go:embed bridge-helper.py
var bridgeHelper []byte

// Bridges creates Linux bridges for the duration of the test, each with a number of ports for
// guests. It returns the setting for Start with which guests can use them. The test must run as
// root, in a network namespace of its own.
func Bridges(t testing.TB, ports int, names ...string) (setting string) {
	t.Helper()
	testenv.Need(t, "ip", "/usr/bin/python3")

	const group = 1 // deleting a group of devices is much faster than deleting each
	var commands strings.Builder
	for _, name := range names {
		fmt.Fprintf(&commands, "link add %s group %d up type bridge\n", name, group)
		for n := range ports {
			fmt.Fprintf(&commands, "tuntap add %s-%d mode tap user 0\nlink set %[1]s-%[2]d group %[3]d master %[1]s up\n", name, n, group)
		}
	}

	runIP(t, commands.String())
	t.Cleanup(func() { runIP(t, fmt.Sprintln("link delete group", group)) })
	helper := filepath.Join(Dir(t), "bridge-helper")
	must(t, os.WriteFile(helper, bridgeHelper, 0o700))
	return fmt.Sprintf("bridge_helper = %q", helper)
}

func runIP(t testing.TB, commands string) {
	t.Helper()
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(commands)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("ip: %v\n%s", err, out)
	}
}
