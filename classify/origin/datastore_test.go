package origin

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/classify/fs/fstest"
)

// linuxRoot returns a file system of 4 MiB whose fstab mounts device at "/".
func linuxRoot(t *testing.T, hostname, uuid, device string) string {
	return withFiles(t, 4<<20, "", uuid, map[string]string{"etc/fstab": device + " / ext4 defaults\n", "etc/hostname": hostname})
}

// checkAmbiguous checks that paths without a label are refused, and that the choices lead to the
// machines with these names.
func checkAmbiguous(t *testing.T, files *Files, hostnames ...string) {
	t.Helper()
	if _, err := files.List(t.Context(), "/etc"); !errors.As(err, new(*AmbiguousError)) {
		t.Errorf("listing /etc: %v", err)
	}

	_, err := files.Find(t.Context(), "/etc/hostname")
	ambiguous, ok := errors.AsType[*AmbiguousError](err)
	if !ok || len(ambiguous.Choices) != len(hostnames) {
		t.Fatalf("/etc/hostname gives %#v, want a choice of %v", err, hostnames)
	}

	for i, choice := range ambiguous.Choices {
		checkFiles(t, files, choice, hostnames[i])
	}
}

func TestSeveralRoots(t *testing.T) {
	first := linuxRoot(t, "first", uuidOfRoot, "UUID="+uuidOfRoot)
	for name, second := range map[string]string{
		"another installation": linuxRoot(t, "second", uuidOfData, "UUID="+uuidOfData),
		"a clone":              linuxRoot(t, "second", uuidOfRoot, "UUID="+uuidOfRoot),
		"an unknown device":    linuxRoot(t, "second", uuidOfData, "/dev/root"),
	} {
		t.Run(name, func(t *testing.T) {
			files, tree := ofPartitions(t, first, second)
			checkAmbiguous(t, files, "first", "second")
			if top := listed(t, files, "/"); len(top) != 2 {
				t.Errorf("/ has %v", top)
			}
			for _, file := range tree.records {
				if !strings.HasPrefix(file.Path(), "partition ") {
					t.Errorf("a comparison would report %s without its label", file.Path())
				}
			}
		})
	}
}

func TestMountMatchesTwoFileSystems(t *testing.T) {
	root := withFiles(t, 4<<20, "root", uuidOfRoot, map[string]string{"etc/fstab": "LABEL=root / ext4\nLABEL=data /srv ext4"})
	data := withFiles(t, 4<<20, "data", uuidOfData, map[string]string{"orders": "some"})
	files, _ := ofPartitions(t, root, data, data)
	checkFiles(t, files, "/srv/orders", refused, "partition 3:/orders", "some")
}

func checkImage(t *testing.T, files *Files, name, original string) {
	t.Helper()
	image, err := files.Image(name)
	if image == nil {
		t.Fatalf("%s is not found: %v", name, err)
	}
	got := make([]byte, image.Size())
	want, err := os.ReadFile(original)
	if err := errors.Join(err, image.ReadAt(got, 0)); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s differs from the disk that was written to it (%v)", name, err)
	}
}

func checkRefusedImage(t *testing.T, files *Files, name, why string) {
	t.Helper()
	if _, err := files.Image(name); !errors.Is(err, ErrUnreadable) || !strings.Contains(err.Error(), why) {
		t.Errorf("%s gives %v, want a refusal with %q", name, err, why)
	}
}

//weir:extra
func TestDatastore(t *testing.T) {
	store := fstest.NewDatastore(t, 2)
	web := fstest.InPartition(t, linuxRoot(t, "web", uuidOfRoot, "/dev/sda1"))
	store.Add("web", web, fstest.Extents{First: 20, Count: 2}, fstest.Extents{Count: 3})
	checkFiles(t, machineOf(t, store.Disks...), "/etc/hostname", "web")

	// The only VM whose files can be read is not taken for the only VM.
	opaque := fstest.Empty(t, 1<<20)
	store.Add("opaque", opaque, fstest.Extents{First: 3, Count: 1})
	checkAmbiguous(t, machineOf(t, store.Disks...), "web")

	db := fstest.InPartition(t, linuxRoot(t, "db", uuidOfData, "UUID="+uuidOfData))
	store.Add("db", db, fstest.Extents{Disk: 1, First: 7, Count: 2}, fstest.Extents{First: 4, Count: 3})
	store.Add("far", web, fstest.Extents{Disk: 1, First: 30, Count: 5})
	store.LVM("lvcreate", "-an", "-Zn", "-Wn", "-n", "striped", "--stripes", "2", "-l", "2", "san")
	files := machineOf(t, store.Disks...)
	checkAmbiguous(t, files, "web", "db")

	for name, original := range map[string]string{
		"san/web":     web,
		"lvm san/web": web,
		"san/opaque":  opaque,
		"san/db":      db,
		"san/far":     web,
	} {
		checkImage(t, files, name, original)
	}

	checkRefusedImage(t, files, "san/striped", "not linear")
	checkRefusedImage(t, machineOf(t, store.Disks[0]), "san/db", "a disk that is not read")

	twice := machineOf(t, store.Disks[0], store.Disks[1], store.Disks[1])
	_, err := twice.Image("san/far")
	ambiguous, ok := errors.AsType[*AmbiguousError](err)
	if !ok || !slices.Equal(ambiguous.Choices, []string{"web-vdb: lvm san/far", "web-vdc: lvm san/far"}) {
		t.Fatalf("a logical volume on two copies of a disk gives %#v", err)
	}

	checkImage(t, twice, ambiguous.Choices[1], web)
}

// TestGuestWithItsOwnLVM reads a VM that uses LVM in a partition, on a datastore that does so too.
//
//weir:extra
func TestGuestWithItsOwnLVM(t *testing.T) {
	physical, _ := fstest.LVM(t, withFiles(t, 16<<20, "", uuidOfRoot, map[string]string{"etc/fstab": "/dev/root / ext4", "etc/hostname": "web"}))
	web := fstest.InPartition(t, physical)
	store := fstest.NewDatastore(t, 1)
	store.Add("web", web, fstest.Extents{Count: 74})
	store.Add("db", linuxRoot(t, "db", uuidOfData, "/dev/xvda"), fstest.Extents{First: 80, Count: 4})
	files := machineOf(t, fstest.InPartition(t, store.Disks[0]))
	checkAmbiguous(t, files, "web", "db")
	checkImage(t, files, "san/web", web)
}

// TestDoubtfulImagesAreRefused covers logical volumes whose linear segments do not give their
// content.
//
//weir:extra
func TestDoubtfulImagesAreRefused(t *testing.T) {
	store := fstest.NewDatastore(t, 1)
	web := linuxRoot(t, "web", uuidOfRoot, "/dev/xvda")
	store.Add("web", web, fstest.Extents{First: 10, Count: 4})
	store.Add("monday", web, fstest.Extents{Count: 4})
	store.LVM("lvconvert", "--yes", "--type", "snapshot", "-Zn", "san/web", "san/monday")
	disk := store.Disks[0]
	checkImage(t, machineOf(t, disk), "san/web", web)
	checkRefusedImage(t, machineOf(t, disk), "san/monday", "snapshot")

	script(t, `head -c 13M "$1" >"$1.short"; LC_ALL=C sed 's/"pv0", 10/"pv0", 11/' "$1" >"$1.damaged"`, disk)
	checkRefusedImage(t, machineOf(t, disk+".short"), "san/web", "missing")
	checkRefusedImage(t, machineOf(t, disk+".damaged"), "san/web", "checksum")
}
