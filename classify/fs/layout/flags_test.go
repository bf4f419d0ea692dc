package layout

import (
	"encoding/binary"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/tests/testenv"
)

const flagsImageBytes = 320 << 20

func replayed(t *testing.T, v fs.View) *Layout {
	t.Helper()
	l, err := Find(v, flagsImageBytes, true, nil)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func inodeOf(t *testing.T, l *Layout, number uint64) *fs.Inode {
	t.Helper()
	ino, err := l.Systems[0].Inode(number)
	if err != nil || ino == nil {
		t.Fatalf("inode %d: %v", number, err)
	}
	return ino
}

// eachBit sets each of the 32 bits at an offset in turn. Exactly the unknown bits must cause a
// refusal.
func eachBit(t *testing.T, v fs.View, at int64, order binary.AppendByteOrder, known uint32, refused func(*Layout) bool) {
	t.Helper()
	for bit := uint32(1); bit != 0; bit <<= 1 {
		if got := refused(replayed(t, patched{v, at, order.AppendUint32(nil, bit)})); got != (known&bit == 0) {
			t.Errorf("bit %#x at %d: refused is %t", bit, at, got)
		}
	}
}

// TestUnknownFlags covers the flags of inodes, journals and arrays.
func TestUnknownFlags(t *testing.T) {
	le, be := binary.LittleEndian, binary.BigEndian
	root := func(l *Layout) *fs.Inode { return inodeOf(t, l, l.Systems[0].Root()) }
	opaque := func(l *Layout) bool { return root(l).Opaque != "" }
	cut := func(l *Layout) bool { return l.Systems[0].Replayed.Cut != "" }

	path := fstest.Empty(t, flagsImageBytes)
	fstest.Tool(t, "e2fsprogs", "mkfs.ext4", "-q", "-F", path)
	fstest.Tool(t, "e2fsprogs", "debugfs", "-w", "-R", "feature needs_recovery", path)
	v := fstest.Open(t, path)
	eachBit(t, v, root(replayed(t, v)).Record.Off+0x20, le, 0x72fff5ff, opaque)
	journal := inodeOf(t, replayed(t, v), 8).Runs[0].Off
	eachBit(t, patched{v, journal + 28, be.AppendUint32(nil, 1)}, journal+40, be, 0x1f, cut) // with a non-empty journal

	path = fstest.Empty(t, flagsImageBytes)
	fstest.Tool(t, "xfsprogs", "mkfs.xfs", "-q", "-f", path)
	v = fstest.Open(t, path)
	eachBit(t, v, root(replayed(t, v)).Record.Off+120, be, 0, opaque)
	eachBit(t, v, root(replayed(t, v)).Record.Off+124, be, 0x1f, opaque)
	eachBit(t, v, 220, be, 0x1, cut)

	eachBit(t, bytesView(mdMember(2<<20, 4096, 1<<20, 1, nil)), 4096+8, le, 0x101, func(l *Layout) bool { return l.Name() == "md (not read)" })
}

// Unsupported formats, each created by its own tool, are recognized by name.
func TestNamed(t *testing.T) {
	for _, c := range []struct{ kind, tool, script string }{
		{"fat", "mkfs.vfat", `mkfs.vfat -F 32 "$0"`},
		{"fat", "mkfs.vfat", `mkfs.vfat -F 16 "$0"`},
		{"btrfs", "mkfs.btrfs", `mkfs.btrfs -q "$0"`},
		{"swap", "mkswap", `mkswap "$0"`},
		{"luks", "cryptsetup", `echo x | cryptsetup -q luksFormat --pbkdf pbkdf2 --pbkdf-force-iterations 1000 --luks2-keyslots-size 1M --offset 4096 "$0" -`},
		{"ext4", "mkfs.ext4", `mkfs.ext4 -q -F "$0" 400M`}, // a truncated copy
	} {
		t.Run(c.kind, func(t *testing.T) {
			testenv.Need(t, c.tool)
			path := fstest.Empty(t, flagsImageBytes)
			fstest.Tool(t, "dash", "sh", "-ec", c.script, path)
			if got := replayed(t, fstest.Open(t, path)).Name(); got != c.kind+" (not read)" {
				t.Errorf("found %q", got)
			}
		})
	}
}

// TestRareExt4 uses options that move the descriptors by one block, and one that adds an internal
// file.
func TestRareExt4(t *testing.T) {
	for _, options := range []string{"bigalloc", "bigalloc,meta_bg,^resize_inode", "orphan_file"} {
		path := fstest.Empty(t, flagsImageBytes)
		fstest.Tool(t, "e2fsprogs", "mkfs.ext4", "-q", "-F", "-b", "1024", "-O", options, path)

		s, files := replayed(t, fstest.Open(t, path)).Systems[0], 0
		err := s.Inodes(func(ino *fs.Inode) bool {
			if !s.Reserved(ino.Number) {
				files++
			}
			return true
		})
		if err != nil || files != 2 {
			t.Errorf("%s: %d inodes, want the root and lost+found; %v", options, files, err)
		}
	}
}
