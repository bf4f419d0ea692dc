package firstboot

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// memory is a system disk that stores the data disk's ID.
type memory struct {
	id   string
	fail error
}

func (m *memory) DataDisk() (string, error) { return m.id, nil }
func (m *memory) SetDataDisk(_ context.Context, id string) error {
	if m.fail == nil {
		m.id = id
	}
	return m.fail
}

// written marks the medium with the boot settings as writable, so that a server could have written
// it.
func (b *bench) written(t *testing.T) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(b.Sys, "block/medium/ro"), []byte("0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (b *bench) formatted() int {
	n := 0
	for _, s := range b.ran {
		if strings.HasPrefix(s, "mkfs") {
			n++
		}
	}
	return n
}

// Once the appliance is set up, boot settings are used from a read-only medium, and ignored on a
// disk that a server could write to.
func TestBootSettingsOfAServer(t *testing.T) {
	for _, remembers := range []bool{true, false} {
		b := newBench(t)
		if remembers {
			b.Memory = &memory{}
		}

		disk := b.disk(t, "vdb", 1<<30)
		b.attachSettings(t, "weir: {format_data_disk: true, roles: {gateway: {}}}", "instance-id: one")
		b.written(t) // the first one may be on any disk

		if roles, err := b.Setup(t.Context()); err != nil || !slices.Equal(roles, []string{"gateway"}) {
			t.Fatalf("roles %v, %v", roles, err)
		}
		if remembers && b.Memory.(*memory).id != extID(disk) {
			t.Errorf("remembered is %q, want %q", b.Memory.(*memory).id, extID(disk))
		}

		b.attachSettings(t, "weir: {roles: {up: {}}}", "instance-id: two")
		b.written(t)
		if roles, err := b.Setup(t.Context()); err != nil || !slices.Equal(roles, []string{"gateway"}) {
			t.Errorf("boot settings that a server could write: %v, %v", roles, err)
		}

		b.attachSettings(t, "weir: {roles: {up: {}}}", "instance-id: two")
		if roles, err := b.Setup(t.Context()); err != nil || !slices.Equal(roles, []string{"up"}) {
			t.Errorf("a read-only medium: %v, %v", roles, err)
		}

		must(t, b.ConfirmBootSettings(t.Context()))
		if _, err := os.Stat(b.etc("gateway.yaml")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the role of before would start too: %v", err)
		}

		b.attachSettings(t, "weir: 5", "instance-id: three")
		if roles, err := b.Setup(t.Context()); err != nil || !slices.Equal(roles, []string{"up"}) {
			t.Errorf("bad boot settings stop an appliance that is set up: %v, %v", roles, err)
		}
	}
}

func TestExplicit(t *testing.T) {
	b := newBench(t)
	for name, x := range map[string]struct {
		removable, ro string
		want          bool
	}{
		"vda": {"0", "0", false},
		"vdb": {"0", "1", true},
		"sda": {"1", "0", true},
		"sr0": {"0", "0", true},
		"vdc": {"", "", false},
	} {
		b.disk(t, name, 1<<20)
		at := filepath.Join(b.Sys, "block", name)
		part := filepath.Join(at, name+"1")
		if err := errors.Join(os.WriteFile(filepath.Join(at, "removable"), []byte(x.removable+"\n"), 0o600), os.WriteFile(filepath.Join(at, "ro"), []byte(x.ro+"\n"), 0o600),
			os.MkdirAll(part, 0o755), os.WriteFile(filepath.Join(part, "ro"), []byte("0\n"), 0o600)); err != nil {
			t.Fatal(err)
		}

		for _, dev := range []string{name, name + "1"} {
			if got := b.explicit(filepath.Join(b.Dev, dev)); got != x.want {
				t.Errorf("%s: %v, want %v", dev, got, x.want)
			}
		}
	}
}

// A disk that a server has labelled as the data disk is ignored, and an empty disk is not formatted
// in place of a missing data disk.
func TestDataDiskOfAServer(t *testing.T) {
	b := newBench(t)
	b.Memory = &memory{}
	own := b.disk(t, "vdb", 1<<30)
	b.attachSettings(t, "weir: {format_data_disk: true, roles: {gateway: {}}}", "instance-id: one")

	if _, err := b.Setup(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := label(b.disk(t, "vda", 1<<30), dataLabel); err != nil {
		t.Fatal(err)
	}

	b.ran = nil
	if roles, err := b.Setup(t.Context()); err != nil || len(roles) != 1 || b.mounted() != own {
		t.Errorf("beside another: %v, %v, mounted is %q", roles, err, b.mounted())
	}

	away := own + ".away"
	if err := errors.Join(os.Rename(own, away), os.RemoveAll(b.data())); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(b.Root, "proc/self/mounts"), nil, 0o600); err != nil {
		t.Fatal(err)
	}

	b.disk(t, "vdd", 1<<30)
	b.ran = nil
	if roles, err := b.SetupOrAsk(t.Context()); err != nil || len(roles) != 0 || !strings.Contains(b.UnconfiguredReason(), "is not attached") || b.formatted() > 0 {
		t.Errorf("without its disk: %v, %v, %q, ran %q", roles, err, b.UnconfiguredReason(), b.ran)
	}

	s := trialSettings(true)
	if _, err := b.Configure(t.Context(), s); !errors.Is(err, ErrNoDisk) || b.formatted() > 0 {
		t.Errorf("with the other one there: %v, ran %q", err, b.ran)
	}
	if err := os.Remove(filepath.Join(b.Dev, "vda")); err != nil {
		t.Fatal(err)
	}
	if roles, err := b.Configure(t.Context(), s); err != nil || len(roles) != 1 || b.Memory.(*memory).id != extID(filepath.Join(b.Dev, "vdd")) {
		t.Errorf("a person wants a new one: %v, %v", roles, err)
	}
}

// If an early version gave the whole disk to the file system, a server's data can lie where the
// marker of an interrupted format would be. Such a disk is the data disk and is never formatted.
func TestMarkInAFile(t *testing.T) {
	const size, block = 1 << 30, 4096
	for _, whole := range []bool{true, false} {
		b := newBench(t)
		b.Memory = &memory{}
		disk := b.disk(t, "vdb", size)
		if err := label(disk, dataLabel); err != nil {
			t.Fatal(err)
		}

		blocks := uint32(size / block)
		if !whole {
			blocks = (size - tailBytes) / block
		}

		f, err := os.OpenFile(disk, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}

		_, err1 := f.WriteAt(binary.LittleEndian.AppendUint32(nil, blocks), 1024+4)
		_, err2 := f.WriteAt([]byte{2}, 1024+0x18)
		_, err3 := f.WriteAt([]byte(formattingMark), size-tailBytes)
		if err := errors.Join(err1, err2, err3, f.Close()); err != nil {
			t.Fatal(err)
		}
		if got := isHalfFormatted(disk); got == whole {
			t.Errorf("file system on all of the disk %v: cut off %v", whole, got)
		}

		b.attachSettings(t, "weir: {format_data_disk: true, roles: {gateway: {}}}", "instance-id: one")
		if roles, err := b.Setup(t.Context()); err != nil || len(roles) != 1 || (b.formatted() > 0) == whole {
			t.Errorf("file system on all of the disk %v: %v, %v, ran %q", whole, roles, err, b.ran)
		}
	}
}

// An appliance starts its roles even if its system disk is not writable.
func TestMemoryFails(t *testing.T) {
	b := newBench(t)
	b.Memory = &memory{fail: errCut}
	b.disk(t, "vdb", 1<<30)
	b.attachSettings(t, "weir: {format_data_disk: true, roles: {gateway: {}}}", "instance-id: one")
	if roles, err := b.SetupOrAsk(t.Context()); err != nil || len(roles) != 1 || b.UnconfiguredReason() != "" {
		t.Errorf("%v, %v, %q", roles, err, b.UnconfiguredReason())
	}
}

// Update keys from boot settings that could not be applied are not trusted.
func TestKeysOfBefore(t *testing.T) {
	b := newBench(t)
	if err := errors.Join(os.MkdirAll(b.etc(""), 0o755), b.trust([]string{"ed25519:x"}), b.trust(nil)); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(b.etc(UpdateKeysName)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("they are left: %v", err)
	}
	if err := b.trust(nil); err != nil {
		t.Error(err)
	}
}
