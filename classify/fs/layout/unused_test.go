package layout

import (
	"bytes"
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// maker makes and checks one kind of file system with its own programs.
type maker struct {
	kind, debian string
	size         int64
	mkfs, check  string
}

var (
	ext4Maker = maker{"ext4", "e2fsprogs", 512 << 20, "mkfs.ext4 -q -F -b 4096", "e2fsck -fn"}
	xfsMaker  = maker{"xfs", "xfsprogs", 320 << 20, "mkfs.xfs -q -f", "xfs_repair -n -f"}
	ntfsMaker = maker{"ntfs", "ntfs-3g", 64 << 20, "mkntfs -Q -q -F", "ntfsresize --info --force --no-progress-bar"}
)

func (m maker) run(t *testing.T, line, path string) {
	t.Helper()
	words := append(strings.Fields(line), path)
	fstest.Tool(t, m.debian, words[0], words[1:]...)
}

func (m maker) image(t *testing.T) string {
	t.Helper()
	path := fstest.Empty(t, m.size)
	m.run(t, m.mkfs, path)
	return path
}

// onlySystem opens the one file system of an image.
func onlySystem(t *testing.T, path string) Found {
	t.Helper()
	st, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	l, err := Find(fstest.Open(t, path), st.Size(), false, nil)
	if err != nil || len(l.Systems) != 1 {
		t.Fatalf("%+v, %v", l, err)
	}
	return l.Systems[0]
}

func unusedOf(t *testing.T, path string) (ranges.Set, string) {
	t.Helper()
	unused, doubt, err := onlySystem(t, path).Unused(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return unused, doubt
}

func overwrite(t *testing.T, path string, off int64, p []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(p, off); err != nil {
		t.Fatal(err)
	}
}

func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
}

// Destroying the unused ranges harms nothing that the file system's checker or driver needs. A
// deleted file's blocks count as unused.
//
//weir:extra
func TestUnusedCanBeDestroyed(t *testing.T) {
	old := maker{"ext4", "e2fsprogs", 96 << 20, "mkfs.ext3 -q -F -b 1024", "e2fsck -fn"}
	apart := maker{"ext4", "e2fsprogs", 96 << 20, "mkfs.ext4 -q -F -b 1024 -O ^flex_bg,^resize_inode,meta_bg", "e2fsck -fn"}
	for _, m := range []maker{ext4Maker, old, apart, xfsMaker, ntfsMaker} {
		t.Run(m.mkfs, func(t *testing.T) {
			path := m.image(t)
			dir, unmount := fstest.Mount(t, path, m.kind)
			fstest.Populate(t, dir, 3)

			if err := os.WriteFile(filepath.Join(dir, "deleted"), noise(8<<20), 0o600); err != nil {
				t.Fatal(err)
			}

			unmount()
			before, _ := unusedOf(t, path)
			dir, unmount = fstest.Mount(t, path, m.kind)
			if err := os.Remove(filepath.Join(dir, "deleted")); err != nil {
				t.Fatal(err)
			}

			want := fstest.Walk(t, dir)
			unmount()

			unused, doubt := unusedOf(t, path)
			freed := int64(0)
			for _, r := range unused.Without(before) {
				freed += r.Len
			}

			if doubt != "" || freed < 7<<20 {
				t.Fatalf("%d bytes more are unused without a file of 8 MiB; doubt %q", freed, doubt)
			}

			var structures []target.Range
			err := onlySystem(t, path).Regions(fs.NewReadBudget(1<<20), func(off, n int64, kind fs.Region) {
				if kind.IsMetadata() {
					structures = append(structures, unused.Within(off, n)...)
				}
			})
			if err != nil || len(structures) > 0 { // copies of the superblock, which the checker does not read
				t.Fatalf("structures in what is unused: %v, %v", structures, err)
			}

			junk := bytes.Repeat([]byte{0xa5}, 1<<20)
			for _, r := range unused {
				for off := r.Off; off < r.End(); off += int64(len(junk)) {
					overwrite(t, path, off, junk[:min(int64(len(junk)), r.End()-off)])
				}
			}

			m.run(t, m.check, path)
			dir, _ = fstest.Mount(t, path, m.kind)
			if got := fstest.Walk(t, dir); !maps.Equal(got, want) {
				t.Errorf("%d files differ from the %d before", len(got), len(want))
			}
		})
	}
}

// The unused ranges of a logical volume in two pieces are reported as disk offsets.
func TestUnusedInLVM(t *testing.T) {
	content := maker{"ext4", "e2fsprogs", 64 << 20, "mkfs.ext4 -q -F", ""}.image(t)
	disk, _ := fstest.LVM(t, content)
	inner, _ := unusedOf(t, content)
	outer, doubt := unusedOf(t, disk)

	const start, head, between = 1 << 20, 36 << 20, 24 << 20
	var want []target.Range
	for _, r := range inner.Within(0, head) {
		want = append(want, target.Range{Off: start + r.Off, Len: r.Len})
	}

	for _, r := range inner.Within(head, 64<<20) {
		want = append(want, target.Range{Off: start + between + r.Off, Len: r.Len})
	}

	if len(want) == 0 || len(outer.Without(want))+len(ranges.Set(want).Without(outer)) > 0 {
		t.Errorf("%v, doubt %q; want %v", outer, doubt, want)
	}

	text, err := os.ReadFile(disk)
	if err != nil {
		t.Fatal(err)
	}

	overwrite(t, disk, int64(bytes.LastIndex(text[:start], []byte(`"striped"`))), []byte(`"snapsho"`)) // of the other logical volume
	if unused, doubt := unusedOf(t, disk); len(unused) > 0 || !strings.Contains(doubt, "snapshot") {
		t.Errorf("beside a logical volume that is not linear: %v, doubt %q", unused, doubt)
	}
}

func TestNothingIsUnusedInDoubt(t *testing.T) {
	mounted := func(t *testing.T, m maker, path string) {
		dir, _ := fstest.Mount(t, path, m.kind)
		f, err := os.OpenFile(filepath.Join(dir, "new"), os.O_CREATE|os.O_WRONLY|os.O_SYNC, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.Write(noise(1 << 20)); err != nil {
			t.Fatal(err)
		}
	}

	put := func(t *testing.T, p []byte) string {
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, p, 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}

	restartPages := func(version, flags uint16) func(*testing.T, maker, string) {
		return func(t *testing.T, _ maker, path string) {
			log, err := onlySystem(t, path).Inode(2)
			if err != nil {
				t.Fatal(err)
			}
			page := append([]byte("RSTR"), make([]byte, 508)...)
			page[24], page[28], page[48+14] = 48, byte(version), byte(flags)
			overwrite(t, path, log.Runs[0].Off, page)
			overwrite(t, path, log.Runs[0].Off+4096, page)
		}
	}

	for _, c := range []struct {
		name string
		maker
		change func(*testing.T, maker, string)
		doubt  string
	}{
		{"mounted ext4", ext4Maker, mounted, fs.NotUnmounted},
		{"mounted xfs", xfsMaker, mounted, fs.NotUnmounted},
		{"ext4 with errors", ext4Maker, func(t *testing.T, _ maker, path string) {
			fstest.Tool(t, "e2fsprogs", "debugfs", "-w", "-R", "ssv state 3", path)
		}, fs.NotUnmounted},
		{"a bitmap that calls a file free", ext4Maker, func(t *testing.T, _ maker, path string) {
			fstest.Tool(t, "e2fsprogs", "debugfs", "-w", "-R", "write "+put(t, noise(1<<20))+" file", path)
			first := strings.Fields(fstest.Tool(t, "e2fsprogs", "sh", "-c", `debugfs -R "bmap file 0" "$0" 2>/dev/null`, path))[0]
			fstest.Tool(t, "e2fsprogs", "debugfs", "-w", "-R", "freeb "+first+" 64", path)
		}, "damaged"},
		{"partitioned since", ext4Maker, func(t *testing.T, _ maker, path string) {
			entry := binary.LittleEndian.AppendUint32([]byte{0, 0, 0, 0, 0x83, 0, 0, 0, 0, 8, 0, 0}, 100<<11)
			overwrite(t, path, 446, entry)
			overwrite(t, path, 510, []byte{0x55, 0xaa})
		}, "signature of mbr"},
		{"btrfs since", ext4Maker, func(t *testing.T, _ maker, path string) {
			overwrite(t, path, 64<<10+64, []byte("_BHRfS_M"))
		}, "signature of btrfs"},
		{"ntfs that wants a check", ntfsMaker, func(t *testing.T, m maker, path string) {
			m.run(t, "ntfsresize --force --force --no-progress-bar --size 60M", path)
		}, fs.NotUnmounted},
		{"ntfs with a closed log", ntfsMaker, restartPages(1, 2), ""},
		{"ntfs with an open log", ntfsMaker, restartPages(1, 0), fs.NotUnmounted},
		{"fast startup", ntfsMaker, restartPages(2, 2), "fast startup"},
		{"hibernated", ntfsMaker, func(t *testing.T, _ maker, path string) {
			fstest.Tool(t, "ntfs-3g", "ntfscp", path, put(t, append([]byte("HIBR"), noise(8188)...)), "hiberfil.sys")
		}, "hibernated"},
		{"shadow copies", ntfsMaker, func(t *testing.T, _ maker, path string) {
			overwrite(t, path, 7680, []byte("\x6b\x87\x08\x38\x76\xc1\x48\x4e\xb7\xae\x04\x04\x6e\x6c\xc7\x52"))
			overwrite(t, path, 7680+48, []byte{0, 0, 16})
		}, "shadow copies"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := c.image(t)
			if unused, doubt := unusedOf(t, path); len(unused) == 0 {
				t.Fatalf("nothing is unused in a new file system: %q", doubt)
			}
			c.change(t, c.maker, path)
			if unused, doubt := unusedOf(t, path); (len(unused) > 0) != (c.doubt == "") || !strings.Contains(doubt, c.doubt) {
				t.Errorf("%d ranges, doubt %q; want %q", len(unused), doubt, c.doubt)
			}
		})
	}
}
