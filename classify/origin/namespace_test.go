package origin

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/tests/testenv"
)

const refused = "refused"

// machineOf opens the images as the disks web-vda, web-vdb and so on.
func machineOf(t *testing.T, images ...string) *Files {
	t.Helper()
	var disks []layout.Disk
	for i, image := range images {
		info, err := os.Stat(image)
		if err != nil {
			t.Fatal(err)
		}
		disks = append(disks, layout.Disk{
			View: fstest.Open(t, image),
			Name: fmt.Sprintf("web-vd%c", 'a'+i),
			Size: info.Size(),
		})
	}

	files, err := OpenMachine(t.Context(), disks)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// checkFiles takes pairs of a path and its content, which is "" for a missing file.
func checkFiles(t *testing.T, files *Files, pairs ...string) {
	t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		file, err := files.Find(t.Context(), pair[0])
		var got string
		if file != nil {
			got, err = readText(file.on, file.Inode)
		} else if errors.As(err, new(*MountError)) {
			got, err = refused, nil
		}
		if got != pair[1] || err != nil {
			t.Errorf("%s has %.40q, %v; want %.40q", pair[0], got, err, pair[1])
		}
	}
}

func script(t *testing.T, text string, args ...string) string {
	t.Helper()
	cmd := exec.Command("sh", append([]string{"-ec", text, "sh"}, args...)...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return strings.TrimSpace(string(out))
}

// TestMountsOnOtherDisks has moved /srv to a second disk, and left the old files below the mount
// point.
func TestMountsOnOtherDisks(t *testing.T) {
	testenv.Need(t, "sfdisk")
	content := withFiles(t, 4<<20, "data", uuidOfData, map[string]string{"shop/orders": "new"})
	diskWith := func(table string) string {
		disk := fstest.Empty(t, 6<<20)
		script(t, `echo "$1" | sfdisk -q --no-reread --no-tell-kernel "$2"; dd if="$3" of="$2" bs=1M seek=1 conv=notrunc status=none`, table, disk, content)
		return disk
	}

	gpt, mbr := diskWith("label: gpt\nstart=2048,size=4M,name=shop,uuid="+uuidOfHome), diskWith("label: dos\nlabel-id: 0x0234abcd\n2048,4M")
	for device, data := range map[string]string{
		"LABEL=data":                          gpt,
		"UUID=" + strings.ToUpper(uuidOfData): gpt,
		"PARTUUID=" + uuidOfHome:              gpt,
		"PARTUUID=0234abcd-01":                mbr,
		"/dev/disk/by-partlabel/shop":         gpt,
		"/dev/vdb1":                           gpt,
		"/dev/vdb":                            content,
	} {
		t.Run(device, func(t *testing.T) {
			root := withFiles(t, 4<<20, "root", uuidOfRoot, map[string]string{"etc/fstab": device + " /srv ext4 defaults", "srv/shop/orders": "old"})
			fstest.Tool(t, "e2fsprogs", "debugfs", "-w", "-R", "symlink shop srv/shop", root)
			checkFiles(t, machineOf(t, root, data), "/srv/shop/orders", "new", "/shop/orders", "new", "volume:/srv/shop/orders", "old")
			checkFiles(t, machineOf(t, root), "/srv/shop/orders", refused, "/shop/orders", refused, "/srv", refused)
			checkFiles(t, machineOf(t, root, data, data), "/srv/shop/orders", refused)
			checkFiles(t, machineOf(t, data, root), "/shop/orders", "new", "/etc/fstab", "")
		})
	}
}

// walkLog records the regular files and the skipped paths of a walk.
type walkLog struct{ files, skipped []string }

func (w *walkLog) Skip(p string, _ error) { w.skipped = append(w.skipped, p) }

func (w *walkLog) Visit(name string, file *FileAt) error {
	if file.Inode.Type == fs.File && !strings.HasPrefix(name, "etc/") {
		w.files = append(w.files, name)
	}
	return nil
}

func TestBindMounts(t *testing.T) {
	content := map[string]string{
		"var/home/letter":               "letter",
		"etc/systemd/system/unit.mount": "[Mount]\nWhat=LABEL=gone\nWhere=/unit\n",
		"etc/fstab": `
LABEL=root / ext4 defaults
/var/srv/shop /shop none bind
LABEL=data /link ext4 defaults
/var/home /home none defaults,bind
/var /flat none bind
/var /deep none rbind
server:/export /nfs nfs defaults
/nfs /indirect none bind
LABEL=data /nfs/local ext4 defaults
LABEL=data /maybe ext4 noauto
LABEL=data /twice ext4 defaults
/var /twice none bind
`,
	}

	for dir := range strings.FieldsSeq("var/srv shop home flat deep nfs indirect maybe twice unit") {
		content[dir+"/hidden"] = "hidden"
	}

	root := withFiles(t, 4<<20, "root", uuidOfRoot, content)
	fstest.Tool(t, "e2fsprogs", "debugfs", "-w", "-R", "symlink link var/srv", root)
	files := machineOf(t, root, withFiles(t, 4<<20, "data", uuidOfData, map[string]string{"shop/orders": "new"}))
	checkFiles(t, files, "/home/letter", "letter", "/home/hidden", "", "/shop/orders", "new", "/link/shop/orders", "new", "/nfs/local/shop/orders", "new",
		"/nfs/hidden", refused, "/indirect/hidden", refused, "/maybe/hidden", refused, "/twice/shop/orders", refused, "/unit/hidden", refused)

	top, err := files.Find(t.Context(), "/")
	if err != nil {
		t.Fatal(err)
	}

	var log walkLog
	err = files.Walk(t.Context(), top, &log)
	const want = "{[deep/home/letter deep/srv/shop/orders flat/home/letter flat/srv/hidden home/letter shop/orders var/home/letter var/srv/shop/orders] " +
		"[/indirect /maybe /nfs /twice /unit]}"
	if fmt.Sprint(log) != want || err != nil {
		t.Errorf("the walk gave %v, %v; want %s", log, err, want)
	}
}

func TestRootOnAnotherDiskThanBoot(t *testing.T) {
	boot := withFiles(t, 4<<20, "boot", uuidOfData, map[string]string{"grub/grub.cfg": "menu"})
	root := withFiles(t, 4<<20, "root", uuidOfRoot, map[string]string{"etc/fstab": "LABEL=root / ext4\nLABEL=boot /boot ext4", "etc/hostname": "web"})
	checkFiles(t, machineOf(t, boot, root), "/etc/hostname", "web", "/boot/grub/grub.cfg", "menu")
}

// TestLogicalVolumeOnTwoDisks lets LVM lay out a volume over two disks, and names it as Ubuntu's
// installer does.
func TestLogicalVolumeOnTwoDisks(t *testing.T) {
	testenv.NeedRoot(t, "use loop devices")
	testenv.Need(t, "lvm")

	one, two := fstest.Empty(t, 9<<20), fstest.Empty(t, 9<<20)
	id := script(t, `a=$(losetup -f --show "$1"); b=$(losetup -f --show "$2"); trap 'losetup -d $a $b' EXIT
		run() { lvm "$@" --driverloaded n --config 'backup{backup=0 archive=0}' --devices $a,$b; }
		{ run vgcreate my-vg $a $b; run lvcreate -an -Zn -Wn -n root -l 1 my-vg $a:0-0
		run lvcreate -an -Zn -Wn -n var -l 1 my-vg $a:1-1; run lvextend -l +2 my-vg/var $b; } >&2
		run lvs --noheadings -o vg_uuid,lv_uuid my-vg/var | tr -d ' -'`, one, two)

	content, pairs := map[string]string{}, []string{}
	for i := range 8 {
		name, text := fmt.Sprint(i), strings.Repeat(fmt.Sprint(i), fstabMax)
		content[name], pairs = text, append(pairs, "/var/"+name, text, "/opt/"+name, text)
	}

	table := "/dev/mapper/my--vg-root / ext4\n/dev/disk/by-id/dm-uuid-LVM-" + id + " /var ext4\n/dev/my-vg/var /opt ext4"
	script(t, `put() { dd bs=1M conv=notrunc status=none "$@"; }
		put if="$3" of="$1" seek=1; put if="$4" of="$1" seek=5 count=4; put if="$4" of="$2" seek=1 skip=4`,
		one, two, withFiles(t, 4<<20, "", uuidOfRoot, map[string]string{"etc/fstab": table}), withFiles(t, 12<<20, "", uuidOfData, content))

	checkFiles(t, machineOf(t, one, two), pairs...)
	checkFiles(t, machineOf(t, one), "/var/0", refused)
	checkFiles(t, machineOf(t, one, two, two), "/var/0", refused)
}
