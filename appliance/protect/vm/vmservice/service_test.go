package vmservice

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/intercept/durable/recordfile"
)

// loadFixture loads a copy of a plain JSON file, such as release 0.3.0 wrote. That converts it, so
// it is loaded twice.
func loadFixture[R stored](t *testing.T, fixture string) (R, error) {
	s, path := New(&daemon.Process{}, nil, nil, nil), filepath.Join(t.TempDir(), "record")
	content, err := os.ReadFile(fixture)
	if err == nil {
		err = os.WriteFile(path, content, 0o600)
	}
	if err == nil {
		_, err = load[R](s, recordfile.File(path))
	}
	if err == nil {
		_, err = os.Stat(path + recordfile.BackupSuffix)
	}
	if err != nil {
		t.Fatal(err)
	}
	return load[R](s, recordfile.File(path))
}

// The fields are those of docs/dev/formats/vm.md. A change would keep gateways from resuming their
// VMs.
func TestRecordFormat(t *testing.T) {
	const fixture = "testdata/" + recordName
	vmtest.CheckSpecified(t, fixture, "../../../../docs/dev/formats/vm.md")

	want := record{
		Identity:      "i",
		AwaitsRestore: true,
		Config: vm.Config{
			Owner:        "o",
			Libvirt:      "l",
			UUID:         "u",
			QMP:          "q",
			GuestAgent:   "g",
			Freeze:       true,
			Scratch:      "s",
			ScratchLimit: 1,
		},
	}

	if got, err := loadFixture[record](t, fixture); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestMachineName(t *testing.T) {
	for name, want := range map[string]string{
		"web":             "web",
		"Win 2022 (test)": "win-2022--test",
		"../a_1.b":        "a_1.b",
		"日本":              "",
	} {
		if got := machineName(name); got != want {
			t.Errorf("machineName(%q) = %q, want %q", name, got, want)
		}
	}
}

func TestHostRecordFormat(t *testing.T) {
	const fixture = "testdata/" + hostRecordName
	got, err := loadFixture[hostRecord](t, fixture)
	if rule := got.Rules["qemu:///system"]; err != nil || !rule.All || rule.Standby.Node != "p1" || len(got.Machines) != 1 || !got.Guards["u"].Autostart {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestEveryVMGetsAValidName(t *testing.T) {
	const uuid = "0123456789abcdef0123456789abcdef"
	for _, name := range []string{"main", "日本", "a.branch", "a.restoring", "..", strings.Repeat("long", 60), "01234567-89ab-cdef-0123-456789abcdef"} {
		for _, digits := range []int{shortUUID, len(uuid)} {
			if got := nameWithUUID(vm.Domain{Name: name, UUID: uuid}, digits); !validName(got, longestDisk) {
				t.Errorf("VM %q gets the invalid name %q", name, got)
			}
		}
	}
}
