package origin

import (
	"os"
	"strings"
	"testing"

	"github.com/weirstor/weir/classify/fs/fstest"
)

// TestRootOfTheMachine uses a disk with a copy of the root before the real one, an EFI partition,
// and symbolic links.
func TestRootOfTheMachine(t *testing.T) {
	const size = 32 << 20
	table := "UUID=" + uuidOfRoot + " / ext4 defaults\nUUID=1234-5678 /boot/efi vfat defaults\n"
	efi := fstest.Empty(t, size)
	fstest.Tool(t, "dosfstools", "mkfs.vfat", efi)

	root := withFiles(t, size, "", uuidOfRoot, map[string]string{"etc/fstab": table, "usr/lib/real": ""})
	for _, link := range []string{"lib usr/lib", "etc/far /lib/../lib", "loop loop"} {
		fstest.Tool(t, "e2fsprogs", "debugfs", "-w", "-R", "symlink "+link, root)
	}

	files, _ := ofPartitions(t, efi, withFiles(t, size, "", uuidOfData, map[string]string{"etc/fstab": table}), root)
	for _, dir := range []string{"/usr/lib", "/lib", "/etc/far/", "partition 3:/lib"} {
		if f, err := files.Find(t.Context(), dir+"/real"); f == nil || listed(t, files, dir)["real"] != "/usr/lib/real" {
			t.Errorf("%s does not lead to /usr/lib: %v", dir, err)
		}
	}

	if f, err := files.Find(t.Context(), "/loop/x"); f != nil || err != nil {
		t.Errorf("a link to itself: %v, %v", f, err)
	}
	if got := files.FileSystem(); got != "mbr: fat (not read), ext4, ext4" {
		t.Errorf("found %q", got)
	}
	if why := files.PathWarning("/boot/efi/EFI"); !strings.Contains(why, "vfat") || files.PathWarning("/boot") != "" {
		t.Errorf("of the EFI partition it says %q", why)
	}
}

// If the root is encrypted, /boot is not mistaken for it, even though it is the only readable file
// system.
func TestRootIsEncrypted(t *testing.T) {
	luks := fstest.Empty(t, 0)
	if err := os.WriteFile(luks, []byte("LUKS\xba\xbe"), 0o600); err != nil {
		t.Fatal(err)
	}
	files, _ := ofPartitions(t, withFiles(t, 32<<20, "", uuidOfData, map[string]string{"vmlinuz": ""}), luks)
	if top := listed(t, files, "/"); len(top) != 1 || top["partition 1"] == "" || files.PathWarning("/etc") != "partition 2 (luks) is not read" {
		t.Errorf("/ has %v; of /etc it says %q", top, files.PathWarning("/etc"))
	}
}

func TestRootInLVM(t *testing.T) {
	image, group := fstest.LVM(t, withFiles(t, 32<<20, "", uuidOfRoot, map[string]string{"etc/hostname": "web"}))
	st, err := os.Stat(image)
	if err != nil {
		t.Fatal(err)
	}

	files, err := OpenFiles(t.Context(), fstest.Open(t, image), st.Size())
	if err != nil {
		t.Fatal(err)
	}

	for _, dir := range []string{"/etc", "lvm " + group + "/first:/etc"} {
		if l := listed(t, files, dir); l["hostname"] != "/etc/hostname" {
			t.Errorf("%s has %v", dir, l)
		}
	}

	for _, device := range []string{"/dev/my-vg/data1", "/dev/mapper/my--vg-data1"} {
		if deviceLink(device) != "by-id/dm-name-my--vg-data1" {
			t.Errorf("%s is not found", device)
		}
	}
}
