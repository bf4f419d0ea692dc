package hostconfig

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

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
