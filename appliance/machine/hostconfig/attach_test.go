package hostconfig

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/textfile"
	"github.com/weirstor/weir/tests/testenv"
)

// The disk element is valid by libvirt's schema, and enables reconnection.
func TestDiskForLibvirtIsValid(t *testing.T) {
	testenv.Need(t, "virt-xml-validate")
	testenv.Need(t, "xmllint")

	for _, uri := range []string{"nbd://10.0.0.5:10809/v", "nbds://gw.example:1/v", "nbd+unix:///v?socket=/run/a%20b%26c"} {
		w := attachment{export: "v@p", isPoint: true, readOnly: true, blockSize: 4096}
		recipe := w.libvirt(uri, strings.HasPrefix(uri, "nbds"))
		if !strings.Contains(recipe.On, "libvirt 9.2 or later") {
			t.Errorf("the instructions do not say what to do with an older libvirt: %s", recipe.On)
		}

		disk := strings.Join(recipe.Lines, "\n")
		text, err := newMachine("web", Disk{File, "/srv/web.img"}).DomainXML()
		if err != nil || !strings.Contains(disk, `<reconnect delay="300">`) {
			t.Fatalf("%v: %s", err, disk)
		}

		disk = strings.Replace(disk, `<reconnect delay="300"></reconnect>`, "", 1) // the schema of libvirt 9.0 lacks it for NBD
		file := filepath.Join(t.TempDir(), "domain.xml")
		if err := os.WriteFile(file, []byte(strings.Replace(text, "<devices>", "<devices>"+disk, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("virt-xml-validate", file, "domain").CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s\n%s", uri, err, out, disk)
		}
	}
}

// webVolume is served over both protocols.
var webVolume = api.Volume{
	BlockSize: 512,
	Attach: api.Attach{
		NBD:   "nbd://10.0.0.5:10809/web",
		ISCSI: "iscsi://10.0.0.5:3260/iqn.2026-11.io.weir:web/0",
	},
}

// attachText returns the commands of all recipes that attach and mount an export.
func attachText(steps api.AttachSteps) string {
	var lines []string
	for _, r := range steps.Steps {
		lines = slices.Concat(lines, r.Lines, r.Mount)
	}
	return strings.Join(lines, "\n")
}

// Only a volume returns after a restart of the host, and only a read-only point is attached
// read-only. TestHostSituations runs the steps for Linux.
func TestStepsForEachKindOfExport(t *testing.T) {
	volume := attachText(AttachVolume("web", webVolume, api.Access{}))
	point := attachText(AttachPoint("web@p", ":point:p", webVolume, api.Access{}))
	clone := attachText(AttachWritableClone("web@p", ":point:p", webVolume, api.Access{}))

	for text, want := range map[string][3]bool{ // in the steps for the volume, the point and the clone
		"node.startup -v automatic": {true, false, false},
		"node.startup -v manual":    {false, true, true},
		"-IsPersistent $true":       {true, false, false},
		"systemctl enable":          {true, false, false},
		"/etc/fstab":                {true, false, false},
		"<readonly":                 {false, true, false},
		"dmsetup create":            {false, true, false},
		"-IsReadOnly $false":        {true, false, true},
		"-IsOffline $false":         {true, true, true},
	} {
		got := [3]bool{strings.Contains(volume, text), strings.Contains(point, text), strings.Contains(clone, text)}
		if got != want {
			t.Errorf("%q is in the steps for a volume, a point and a clone: %v, want %v", text, got, want)
		}
	}
}

// The host reads the same secret from a file as the gateway, whichever system has saved it.
func TestSecretFromFile(t *testing.T) {
	for _, content := range []string{"a b$\\*~\n", "a b$\\*~\r\n", "\xef\xbb\xbfa b$\\*~\r\n", "\xff\xfea\x00b\x00\r\x00\n\x00"} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "-web.secret"), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}

		want, err := textfile.Password([]byte(content))
		if err != nil {
			t.Fatal(err)
		}

		host := exec.Command("sh", "-c", "printf %s "+secretFromFile("-web"))
		host.Dir = dir
		if got, err := host.Output(); err != nil || string(got) != want {
			t.Errorf("of %q, the host reads %q (%v), and the gateway %q", content, got, err, want)
		}
	}
}

// The access rules are not the reason when the daemon has no address for hosts.
func TestCloneWithoutAnAddressNamesTheSetting(t *testing.T) {
	steps := AttachPoint("v@clone", "", api.Volume{}, api.Access{}).Steps
	if len(steps) != 1 || !strings.Contains(steps[0].On, "serve_nbd") {
		t.Errorf("the steps are %+v", steps)
	}
}
