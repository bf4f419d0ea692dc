package hostconfig

import (
	"encoding/xml"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// TestDomainKeepsText runs the printed commands in a shell, and asks QEMU which arguments it received.
func TestDomainKeepsText(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64")
	const odd = "a=b c'd\"e;f$(echo g),h\ni<&"
	dir := t.TempDir()
	places := []string{filepath.Join(dir, odd)}
	if err := os.WriteFile(places[0], make([]byte, 4096), 0o600); err != nil {
		t.Fatal(err)
	}
	anywhere := strings.NewReplacer("-accel kvm -cpu host", "-S -nodefaults -display none -monitor stdio", "direct=on", "direct=off", "-nic user,model=virtio-net-pci", "")
	for _, overlay := range []string{"", dir} {
		o := Machine{Name: odd, MemoryBytes: 16 << 20, CPUs: 1, OverlayDir: overlay}
		c := exec.CommandContext(t.Context(), "sh", "-ec", strings.Join(append(o.OverlayCommands(places), anywhere.Replace(o.commandLine(places))), "\n"))
		c.Stdin = strings.NewReader("info name\ninfo block\nquit\n")
		b, err := c.CombinedOutput()
		if out := strings.ReplaceAll(string(b), "\r", ""); err != nil || !strings.Contains(out, "\n"+odd+"\n") || !strings.Contains(out, places[0]+" (") {
			t.Errorf("overlay %q: %v\n%s", overlay, err, out)
		}
	}
	var d domainXML
	text, err := (&Machine{Name: odd}).domain(places)
	if err != nil || xml.Unmarshal([]byte(text), &d) != nil || d.Name != odd || d.Disks[0].Source.File != places[0] {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestDomainOverTLS(t *testing.T) {
	o, places := Machine{Name: "web"}, []string{"nbds://p1.example/web@cutover-1"}
	text, err := o.domain(places)
	if line := o.commandLine(places); err != nil || !strings.Contains(text, `tls="yes"`) || !strings.Contains(line, tlsObject) || !strings.Contains(line, tlsOption) {
		t.Errorf("%v\n%s\n%s", err, text, line)
	}
}

func TestExportInURI(t *testing.T) {
	for uri, want := range map[string]string{
		"": "", "nbd://web.example:1/web": "nbd://web.example:1/web@p", "nbd+unix:///web?socket=/a%20b": "nbd+unix:///web@p?socket=/a%20b",
	} {
		if got := withExport(uri, "web@p"); got != want {
			t.Errorf("%s: %s, want %s", uri, got, want)
		}
	}
}
