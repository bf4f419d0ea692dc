package estimate

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
)

func TestLinkedClonesByName(t *testing.T) {
	daemon := virttest.Start(t)
	template := make([]byte, 4<<20)
	noise(template, 1)
	base := filepath.Join(daemon.Dir, "template.raw")
	if err := os.WriteFile(base, template, 0o644); err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"web", "db"} {
		image := filepath.Join(daemon.Dir, name+".qcow2")
		if out, err := exec.Command("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", base, image).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		daemon.Define(t, fmt.Sprintf(`<domain type='qemu'><name>%s</name><memory unit='MiB'>16</memory>
			<os><type arch='x86_64' machine='pc'>hvm</type></os><devices><disk type='file' device='disk'>
			<driver name='qemu' type='qcow2'/><source file='%s'/><target dev='vda'/></disk></devices></domain>`, name, image))
	}
	daemon.Virsh(t, "start", "--paused", "web")

	opt := DiskOptions{Options: Options{Interval: time.Second}, Libvirt: daemon.URI}
	f, err := Disks(t.Context(), []string{"web", "db"}, []string{"100mbit"}, opt)
	if err != nil {
		t.Fatal(err)
	}
	if wire := f.Links[0].Wire; f.Data != 8<<20 || wire < 3<<20 || wire > 5<<20 {
		t.Errorf("got %d bytes of data and %d on the link, want 8 MiB and about 4 MiB", f.Data, wire)
	}

	_, err = Disks(t.Context(), []string{"wbe"}, []string{"100mbit"}, opt)
	if err == nil || !strings.Contains(err.Error(), "no file, device or VM wbe") {
		t.Errorf("a mistyped name gives %v", err)
	}
}
