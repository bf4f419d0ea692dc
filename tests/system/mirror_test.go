package system

import (
	_ "embed"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

//go:embed testdata/mirror.sh
var mirrorScript string

// mirrorRecipe describes a guest with open-iscsi, device-mapper and LVM.
var mirrorRecipe = guest.Recipe{
	Kernel:   guest.Default.Kernel,
	Modules:  append([]string{"dm-mod", "dm-mirror"}, guest.Default.Modules...),
	Programs: append([]string{"dmsetup", "lvm"}, guest.Default.Programs...),
	Packages: append([]string{"dmsetup", "lvm2"}, guest.Default.Packages...),
}

// TestMirrorsLocalDisk uses the helper script to mirror a guest's local disks onto volumes under
// continuous writes. The guest then runs on the volumes alone, and the standby disks hold its file
// systems.
//
//weir:full-only
func TestMirrorsLocalDisk(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "iscsid", "dmsetup", "lvm", "mkfs.ext4", "e2fsck", "busybox")
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 15*time.Minute)

	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}

	image := imageOf(t, ctx, mirrorRecipe)

	dir := t.TempDir()
	disk, local, pv := filepath.Join(dir, "disk.img"), filepath.Join(dir, "vda"), filepath.Join(dir, "vdb")
	for path, size := range map[string]int64{local: 40 << 20, pv: 36 << 20} {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(path, size); err != nil {
			t.Fatal(err)
		}
	}

	d := start(t, ctx, upSpec(t, "--volume", "d:40M", "--disk", "d:raw:"+disk, "--volume", "l:48M"))
	_, iscsi, _ := net.SplitHostPort(d.Addresses.ISCSI)
	out, err := image.Run(ctx, guest.Config{
		Output: &progressLog{t: t, source: "guest"},
		Script: fmt.Sprintf("ISCSI=%s\n%s", iscsi, mirrorScript),
		Files:  map[string]string{"weir-mirror": filepath.Join(root, "appliance", "package", "examples", "weir-mirror")},
		Args:   []string{"-drive", "file=" + local + ",if=virtio,format=raw", "-drive", "file=" + pv + ",if=virtio,format=raw"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out, "dm ") || !strings.Contains(out, "lvm ") || strings.Contains(out, "a write failed") {
		t.Errorf("the guest says %q", out)
	}

	t.Log(out)
	waitDisks(t, ctx, d, "d", "l")
	sameAsVolume(t, d, "d", disk)
	verified(t, ctx, d)
	run(t, ctx, "e2fsck", "-fn", disk)
}
