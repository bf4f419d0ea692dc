package planrun

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// The disks have a usual size, and one that is a multiple of 512 only, as after a conversion from
// VHD.
//
//weir:extra
func TestReadinessOpensFilesLikeTheStandbyDisks(t *testing.T) {
	testenv.NeedRoot(t, "mount file systems")
	testenv.Need(t, "losetup", "mke2fs")

	const largeSectors = `truncate -s 16M image; device=$(losetup -f --show -b 4096 image); trap 'losetup -d $device' EXIT
mke2fs -q -t ext4 -b 4096 $device; mount $device standby`
	for _, x := range []struct{ name, mount, afterwards, problem, warning string }{
		{name: "sectors of 4096 bytes", mount: largeSectors},
		{name: "no direct I/O", mount: "mount -t ramfs none standby", problem: "O_DIRECT"},
		{
			name:       "no space",
			mount:      "mount -t tmpfs -o nr_inodes=4 none standby",
			afterwards: "rm *.trial; touch c",
			warning:    "not known",
		},
	} {
		dir := t.TempDir()
		run := func(script string) {
			cmd := exec.Command("sh", "-ec", script)
			cmd.Dir = dir
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", script, err, out)
			}
		}

		run("mkdir standby; " + x.mount)
		t.Cleanup(func() { run("umount -l standby") })
		run("cd standby; truncate -s 1M a; truncate -s 1049088 b; touch -d yesterday weir-readiness-1.trial; " + x.afterwards)
		standby := filepath.Join(dir, "standby")
		n := newNode(t) // libvirt sees only the file systems that were mounted before it started
		got := n.engine.CheckFiles(t.Context(), []StandbyFile{{"kvm1", standby + "/a", 4096}, {"kvm1", standby + "/b", 512}})
		n.expectDomains("--all")

		says := func(texts []string, want string) bool {
			return (want == "") == (texts == nil) && strings.Contains(fmt.Sprint(texts), want)
		}

		if !says(got.Problems, x.problem) || !says(got.Warnings, x.warning) {
			t.Errorf("%s: %+v", x.name, got)
		}
		if left, err := os.ReadDir(standby); err != nil || strings.Contains(fmt.Sprint(left), "trial") {
			t.Errorf("%s: the directory has %v, %v", x.name, left, err)
		}
	}
}
