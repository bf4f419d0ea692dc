package hostconfig

import (
	"encoding/xml"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"libvirt.org/go/libvirtxml"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

// TestDomainKeepsText runs the printed commands in a shell, and asks QEMU which arguments it
// received.
func TestDomainKeepsText(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64")
	const odd = "a=b c'd\"e;f$(echo g),h\ni<&"
	dir := t.TempDir()
	places := []string{filepath.Join(dir, odd)}
	if err := os.WriteFile(places[0], make([]byte, 4096), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, overlay := range []string{"", dir} {
		m := newMachine(odd, Disk{File, places[0]})
		m.OverlayDir = overlay
		if out := askQEMU(t, m, "info name", "info block"); !strings.Contains(out, "\n"+odd+"\n") || !strings.Contains(out, places[0]+" (") {
			t.Errorf("overlay %q:\n%s", overlay, out)
		}
	}

	var d libvirtxml.Domain
	text, err := newMachine(odd, Disk{File, places[0]}).DomainXML()
	if err != nil || xml.Unmarshal([]byte(text), &d) != nil || d.Name != odd || d.Devices.Disks[0].Source.File.File != places[0] {
		t.Errorf("%v\n%s", err, text)
	}
}

// askQEMU runs the printed commands of m in a shell, with the processors stopped, and returns the
// answers of QEMU's monitor.
func askQEMU(t *testing.T, m *Machine, questions ...string) string {
	t.Helper()
	m.Emulated = true
	line, err := m.CommandLine()
	if err != nil {
		t.Fatal(err)
	}

	line = strings.ReplaceAll(line, "direct=on", "direct=off") + " -S -display none -monitor stdio" // not every file system has O_DIRECT
	c := exec.CommandContext(t.Context(), "sh", "-ec", strings.Join(append(m.OverlayCommands(), line), "\n"))
	c.Stdin = strings.NewReader(strings.Join(questions, "\n") + "\nquit\n")

	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s\n%s", err, out, line)
	}
	return strings.ReplaceAll(string(out), "\r", "")
}

func TestDomainOverTLS(t *testing.T) {
	m := newMachine("web", Disk{NBD, "nbds://p1.example/web@cutover-1"})
	text, err := m.DomainXML()
	wantInOrder(t, text, err, `tls="yes"`)
	text, err = m.CommandLine()
	wantInOrder(t, text, err, "-object tls-creds-x509,id=weir-tls,", ",tls-creds=weir-tls")
}

func TestDomainRefusesAmbiguousURI(t *testing.T) {
	for _, uri := range []string{"nbd://p1.example/web?socket=/nonexistent", "nbd://p1.example/db@other#@clone"} {
		if text, err := newMachine("web", Disk{NBD, uri}).DomainXML(); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%s: %v\n%s", uri, err, text)
		}
	}
}

func TestExportInURI(t *testing.T) {
	for uri, want := range map[string]string{
		"":                              "",
		"nbd://web.example:1/web":       "nbd://web.example:1/web@p",
		"nbd+unix:///web?socket=/a%20b": "nbd+unix:///web@p?socket=/a%20b",
	} {
		if got := withExport(uri, "web@p"); got != want {
			t.Errorf("%s: %s, want %s", uri, got, want)
		}
	}
}
