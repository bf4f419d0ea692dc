package disk

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
)

// machineTree is a directory with the files in /sys, /dev and /proc that describe a machine's
// disks.
type machineTree struct {
	t    *testing.T
	root string
}

const treeDiskBytes = 3 << 20

func (m machineTree) write(name, content string) {
	path := m.root + name
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
		m.t.Fatal(err)
	}
}

// attach adds a blank disk with one partition.
func (m machineTree) attach(device, serial string) {
	m.write("/dev/"+device, string(make([]byte, treeDiskBytes)))
	m.write("/dev/"+device+"1", "")

	for name, value := range map[string]string{
		"size":                 fmt.Sprint(treeDiskBytes / 512),
		"ro":                   "0",
		"device/model":         "disk",
		device + "1/partition": "1",
	} {
		m.write("/sys/block/"+device+"/"+name, value+"\n")
	}

	if serial == "" {
		return
	}

	name := m.name(serial)
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.Symlink("../../"+device, name), os.Symlink("../../"+device+"1", name+"-part1")); err != nil {
		m.t.Fatal(err)
	}
}

func (m machineTree) name(serial string) string { return filepath.Join(m.root, stableNames, serial) }

func (m machineTree) allowlist(entries ...string) Allowlist {
	list, err := ParseAllowlist(entries)
	if err != nil {
		m.t.Fatal(err)
	}
	list.root = m.root
	return list
}

func TestWholeDisks(t *testing.T) {
	m := machineTree{t, t.TempDir()}
	for i, serial := range []string{"boot", "data", "swap", "lvm", "readonly", "blank", "front", "back", "standby", ""} {
		m.attach(fmt.Sprintf("sd%c", 'a'+i), serial)
	}

	m.write("/sys/block/sda/sda1/dev", "8:1\n")
	m.write("/proc/self/mountinfo", "20 1 8:1 / / ro - ext4 /dev/root ro\n21 20 0:33 / /var rw - btrfs /dev/sdb rw\n")
	m.write("/proc/swaps", "Filename Type Size Used Priority\n/dev/sdc1 partition 1024 0 -2\n")
	m.write("/sys/block/sdd/sdd1/holders/dm-0", "")
	m.write("/sys/block/sde/ro", "1\n")
	m.write("/dev/sdg", "x"+string(make([]byte, treeDiskBytes-1)))
	m.write("/dev/sdh", string(make([]byte, treeDiskBytes-1))+"x")

	all, err := allDisks(m.root)
	if err != nil || all[0].use != "/dev/sda1 is mounted, or is swap space" || all[3].use != "/dev/sdd1 is part of the device dm-0" {
		t.Errorf("disks %+v, %v", all, err)
	}

	list := m.allowlist(WholeDisks)
	got := map[string]CandidateState{}
	for _, c := range list.Candidates([]string{m.root + "/dev/sdi"}) {
		got[filepath.Base(c.Place)] = c.State
	}

	want := map[string]CandidateState{
		"blank":   CandidateBlank,
		"front":   CandidateHasData,
		"back":    CandidateHasData,
		"standby": CandidateInUse,
		"sdj":     CandidateNoSerial,
	}

	if !maps.Equal(got, want) {
		t.Errorf("candidates %v, want %v", got, want)
	}
	if err := list.AllowPath(m.name("blank")); err != nil {
		t.Error(err)
	}

	for _, name := range []string{"boot", "boot-part1", "data", "data-part1", "swap", "lvm", "readonly", "blank-part1", "absent", "../../sdf"} {
		if err := list.AllowPath(m.name(name)); !errors.Is(err, ErrPlace) {
			t.Errorf("%s: %v", name, err)
		}
	}

	for _, entries := range [][]string{nil, {"off"}, {m.root + "/absent"}} {
		if got := m.allowlist(entries...).Candidates(nil); len(got) > 0 {
			t.Errorf("disk_places %v offers %v", entries, got)
		}
	}
}

// The consent to erase a disk covers the data that it had then, and not what a machine writes to it
// later.
func TestEraseAppliesOnce(t *testing.T) {
	h, p := newHistory(1), newPlatter()
	if err := errors.Join(p.Grow(64<<10), p.WriteAt(bytes.Repeat([]byte{9}, 64<<10), 0)); err != nil {
		t.Fatal(err)
	}

	r := newRig(t, h, p, vfs.NewMem(), Refuse)
	r.close()
	r.spec.Kind, r.spec.Policy = Block, Erase
	r.open()
	first := h.add(bytes.Repeat([]byte{1}, 64<<10))
	r.follow()
	r.shows(first)

	r.tamper(3)
	written := bytes.Clone(p.content)
	h.add(bytes.Repeat([]byte{2}, 64<<10))
	r.refuses(ErrConflict)
	r.close()

	if err := r.records.removeSidecar(); err != nil {
		t.Fatal(err)
	}

	r.open()
	r.refuses(ErrConflict)
	if !bytes.Equal(p.content, written) {
		t.Error("the disk was erased a second time")
	}
}

// The policy and the marker are given as docs/dev/formats/store.md specifies them.
func TestStoredEraseMarker(t *testing.T) {
	r := records{fs: vfs.NewMem(), dir: "/", spec: Spec{Kind: Block, Policy: "erase"}}
	name := "/00000000-0000-0000-0000-000000000000.shown"
	if err := durable.WriteFile(r.fs, name, "/tmp", []byte("/dev/vdc\n")); err != nil {
		t.Fatal(err)
	}
	if held, err := r.everHeldPoint(); err != nil || !held {
		t.Errorf("the marker is not recognized: %v", err)
	}
}

// failingRename is a file system in which no file can be replaced.
type failingRename struct{ vfs.FS }

func (failingRename) Rename(_, _ string) error { return errors.New("the rename fails") }

// The marker outlasts a detachment that could not be recorded, so that a node with an outdated
// list of disks does not erase the disk again.
func TestFailedDetachKeepsTheEraseMarker(t *testing.T) {
	history := newHistory(1)
	device := newPlatter()
	if err := device.Grow(64 << 10); err != nil {
		t.Fatal(err)
	}

	rig := newRig(t, history, device, vfs.NewMem(), Refuse)
	rig.close()
	rig.spec.Kind = Block
	rig.spec.Policy = Erase
	rig.open()
	history.add(bytes.Repeat([]byte{1}, 64<<10))
	rig.follow()

	rig.records.fs = failingRename{rig.records.fs}
	if err := rig.Detach(); err == nil {
		t.Fatal("the disk was detached without its sidecar")
	}

	// Another program takes the disk, and the sidecar is lost.
	rig.tamper(3)
	written := bytes.Clone(device.content)
	if err := rig.records.removeSidecar(); err != nil {
		t.Fatal(err)
	}

	rig.open()
	rig.refuses(ErrConflict)
	if !bytes.Equal(device.content, written) {
		t.Error("the disk was erased a second time")
	}
}
