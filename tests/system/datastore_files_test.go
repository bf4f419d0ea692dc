package system

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestOneVMOfADatastore gets files and whole disks of single VMs from a point of an LVM volume
// group on two volumes.
//
//weir:extra
func TestOneVMOfADatastore(t *testing.T) {
	testenv.Need(t, "nbdcopy", "mkfs.ext4")
	ctx := testContext(t, 5*time.Minute)
	store := fstest.NewDatastore(t, 2)
	web, db := datastoreGuest(t, "web", 1), datastoreGuest(t, "db", 2)
	store.Add("vm-100-disk-0", web, fstest.Extents{First: 80, Count: 5}, fstest.Extents{Count: 27})
	store.Add("vm-101-disk-0", db, fstest.Extents{Disk: 1, First: 9, Count: 5}, fstest.Extents{First: 30, Count: 27})
	store.LVM("lvcreate", "-an", "-Zn", "-Wn", "-n", "striped", "--stripes", "2", "-l", "2", "san")
	s := startSite(t, ctx, "--volume", "v:128M", "--volume", "w:128M")
	run(t, ctx, "nbdcopy", store.Disks[0], nbdURI(s.gateway, "v"))
	run(t, ctx, "nbdcopy", store.Disks[1], nbdURI(s.gateway, "w"))
	weir(t, ctx, s.gateway, "snapshot", "create", "v@good")
	runEachAdvisedCommand(t, s.gateway, declined(t, ctx, s.gateway, 2, "explain", "v", "--file", "/etc/hostname"), "")
	write(t, s.gateway, pattern(3, 4<<20), 0) // the gateway's current content must not get into an image

	for _, d := range []*harness.Daemon{s.gateway, s.provider} {
		listing := weir(t, ctx, d, "snapshot", "ls", "v@good")
		wants(t, listing, "several systems", "lvm san/vm-100-disk-0\n", "lvm san/vm-101-disk-0: partition 1\n")
		refusal := declined(t, ctx, d, 2, "snapshot", "get", "v@good", "/etc/hostname", "--out", "-")
		t.Log(listing, refusal)

		if got := runEachAdvisedCommand(t, d, refusal, "--out -"); got != "web\ndb\n" {
			t.Errorf("the advised commands print %q", got)
		}

		wants(t, runEachAdvisedCommand(t, d, declined(t, ctx, d, 2, "snapshot", "ls", "v@good", "/etc"), ""), "hostname")

		for name, original := range map[string]string{"san/vm-100-disk-0": web, "lvm san/vm-101-disk-0": db} {
			image := filepath.Join(t.TempDir(), "image")
			weir(t, ctx, d, "snapshot", "get", "v@good", name, "--out", image)
			run(t, ctx, "cmp", image, original)
			var stat syscall.Stat_t
			if err := syscall.Stat(image, &stat); err != nil || stat.Blocks*512 > 4<<20 {
				t.Errorf("the image of %s, with 2 MiB of files, takes %d KiB (%v)", name, stat.Blocks/2, err)
			}
			run(t, ctx, "sh", "-c", `"$0" snapshot get v@good "$1" --out - --data "$2" | cmp - "$3"`, weirBinary, name, d.Data, original)
		}
	}

	declined(t, ctx, s.gateway, 4, "snapshot", "get", "v@good", "san/vm-102-disk-0", "--out", "-")
	refusal, _ := harness.Run(ctx, weirBinary, "snapshot", "get", "v@good", "san/striped", "--out", "-", "--data", s.gateway.Data)
	wants(t, runEachAdvisedCommand(t, s.gateway, refusal, ""), "v@files", "w@files")
}

// datastoreGuest returns a partitioned disk of 32 MiB.
func datastoreGuest(t *testing.T, hostname string, seed uint64) string {
	dir := t.TempDir()
	err := errors.Join(
		os.Mkdir(dir+"/etc", 0o755),
		os.WriteFile(dir+"/etc/fstab", []byte("LABEL=root / ext4 defaults\n"), 0o644),
		os.WriteFile(dir+"/etc/hostname", []byte(hostname+"\n"), 0o644),
		os.WriteFile(dir+"/data", pattern(seed, 2<<20), 0o644))
	if err != nil {
		t.Fatal(err)
	}

	root := fstest.Empty(t, 31<<20)
	run(t, t.Context(), "mkfs.ext4", "-q", "-L", "root", "-d", dir, root)
	return fstest.InPartition(t, root)
}

// runEachAdvisedCommand has a shell run each weir command in a message with further flags, and
// returns their output.
func runEachAdvisedCommand(t *testing.T, d *harness.Daemon, message, flags string) (output string) {
	t.Helper()
	for line := range strings.Lines(message) {
		if args, ok := strings.CutPrefix(strings.TrimSpace(line), "weir "); ok {
			output += run(t, t.Context(), "sh", "-c", `"$0" `+args+` --data "$1" `+flags, weirBinary, d.Data)
		}
	}
	if output == "" {
		t.Errorf("no command with any output is advised in:\n%s", message)
	}
	return output
}
