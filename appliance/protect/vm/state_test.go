package vm

import (
	"errors"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/intercept/durable"
)

// The file and the bitmap's name are those of docs/dev/formats/vm.md.
func TestStoredFormat(t *testing.T) {
	vda := disk{
		SourceDisk: api.SourceDisk{Name: "vda", Size: 4096, BlockSize: 512},
		Image:      "/a",
		Format:     "qcow2",
		Device:     "ide-hd",
	}

	want := state{
		Images:  []string{"/a"},
		Paused:  true,
		Offline: []offlineRead{{Round: "2", Disk: "vda", Tracked: "1", Stamp: "s"}},
		Last: &inventory{
			Identity: "i",
			Memory:   1,
			CPUs:     2,
			Board:    "pc",
			Running:  true,
			Paused:   true,
			Uncopied: []string{"w"},
			Disks:    []disk{vda},
			NVRAM:    &disk{Image: "/n"},
		},
	}

	for fixture, want := range map[string]state{
		"testdata/state.json":       want, // of release 0.3.0
		"testdata/state-0.4.0.json": {Host: "h", Seen: seenOff, WriteMarks: []string{"m"}},
		"testdata/state-0.6.0.json": {Parked: parking{
			Mark:   "m",
			Since:  time.Unix(1, 0).UTC(),
			Copied: true,
			Wanted: true,
		}},
	} {
		vmtest.CheckSpecified(t, fixture, "../../../docs/dev/formats/vm.md")
		dir := t.TempDir()
		content, err := os.ReadFile(fixture)
		if err := errors.Join(err, os.WriteFile(string(stateFile(dir)), content, 0o600)); err != nil {
			t.Fatal(err)
		}

		for _, file := range []string{"intact", "damaged"} {
			if got, err := loadState(durable.Files{}, dir, func(string) {}); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s, %s: got %+v, %v; want %+v", fixture, file, got, err, want)
			}
			if err := os.Truncate(string(stateFile(dir)), 20); err != nil {
				t.Fatal(err)
			}
		}
	}

	if got := (Config{Owner: "0123abcd"}).bitmapName(disk{SourceDisk: api.SourceDisk{Name: "foo"}, Image: "bar"}, jobID("1", 2)); got != "weir-0123abcd-1-job00000002-bf9cf968" {
		t.Errorf("bitmap name %s", got)
	}
}

// Without libvirt, a VM that is shut off is known only from its stored inventory.
func TestExcludingADiskOfAStoredInventory(t *testing.T) {
	var stored inventory
	stored.skip(disk{Name: "lun1"}, passedThrough)
	stored.skip(disk{Name: "lun2"}, passedThrough)

	inv := stored
	inv.exclude([]string{"lun1"})
	if !reflect.DeepEqual(inv.Uncopied, stored.Uncopied[1:]) {
		t.Errorf("the uncopied disks are %q, want only lun2", inv.Uncopied)
	}
}
