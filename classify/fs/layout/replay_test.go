package layout

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
)

// rootNames returns the names in the root of the only file system of an image, and why its replay
// is incomplete.
func rootNames(t *testing.T, v fs.View, size int) (names, cut string) {
	t.Helper()
	l, err := Find(v, int64(size), true, nil)
	if err != nil || len(l.Systems) != 1 {
		t.Fatalf("found %+v, %v", l, err)
	}

	s, list := l.Systems[0], []string{}
	err = s.ReadDir(inodeOf(t, l, s.Root()), func(name []byte, _ uint64) bool {
		list = append(list, string(name))
		return true
	})
	if err != nil {
		t.Fatal(err)
	}

	slices.Sort(list)
	return strings.TrimSuffix(strings.Join(list, " "), " lost+found"), s.Replayed.Cut
}

// journalBlocks returns the offsets of the 4 KiB journal blocks of one type, oldest first.
func journalBlocks(image []byte, kind byte) (offsets []int64) {
	for at := 0; at < len(image); at += 4096 {
		if bytes.HasPrefix(image[at:], []byte{0xc0, 0x3b, 0x39, 0x98, 0, 0, 0, kind}) {
			offsets = append(offsets, int64(at))
		}
	}
	return offsets
}

// TestJournalChecksums lets the kernel commit two files, and then changes one block of the journal.
// A last transaction that was not written completely must be left out, and any other mismatch
// reported.
func TestJournalChecksums(t *testing.T) {
	const size, descriptor, commit = 24 << 20, 1, 2
	for _, c := range []struct {
		name, features string
		async          bool
	}{{"async v3", "metadata_csum", true}, {"async v1", "^metadata_csum", true}, {"sync v3", "metadata_csum", false}} {
		t.Run(c.name, func(t *testing.T) {
			path := fstest.Empty(t, size)
			fstest.Tool(t, "e2fsprogs", "mkfs.ext4", "-q", "-F", "-b", "4096", "-O", c.features, "-E", "lazy_itable_init=0", path)
			if c.async {
				fstest.Tool(t, "e2fsprogs", "tune2fs", "-o", "journal_data_writeback", "-E", "mount_opts=journal_async_commit", path)
			}

			dir, _ := fstest.Mount(t, path, "ext4")
			for _, name := range []string{"a", "b"} {
				f, err := os.Create(filepath.Join(dir, name))
				if err != nil || errors.Join(f.Sync(), f.Close()) != nil {
					t.Fatalf("creating %s: %v", name, err)
				}
			}

			image, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}

			check := func(what string, off int64, wantCut bool) string {
				names, cut := rootNames(t, patched{bytesView(image), off, []byte{^image[off]}}, size)
				if (cut != "") != wantCut {
					t.Errorf("%s: the replay is incomplete because %q", what, cut)
				}
				return names
			}

			descriptors, commits := journalBlocks(image, descriptor), journalBlocks(image, commit)
			if names := check("intact", 0, false); names != "a b" || len(commits) < 2 {
				t.Fatalf("%d transactions show %q", len(commits), names)
			}

			last := len(commits) - 1
			check("checksum of an earlier commit", commits[last-1]+16, true)
			check("last descriptor", descriptors[len(descriptors)-1]+4000, !c.async)

			if c.async {
				check("data of an earlier transaction", commits[last-1]-1, true)
				check("data of the last transaction", commits[last]-1, false)
				torn, err := Find(patched{bytesView(image), commits[last] - 1, []byte{^image[commits[last]-1]}}, size, true, nil)
				without, _ := Find(patched{bytesView(image), commits[last], []byte{0}}, size, true, nil)
				if err != nil || !sameContent(t, torn.Systems[0], without.Systems[0]) {
					t.Errorf("a transaction whose data is missing was replayed: %v", err)
				}
			}
		})
	}
}

// sameContent reports whether two replays replace the same blocks with the same bytes.
func sameContent(t *testing.T, a, b Found) bool {
	for _, r := range a.Replayed.Over {
		x, y := make([]byte, r.Len), make([]byte, r.Len)
		if err := errors.Join(a.View.ReadAt(x, r.Off), b.View.ReadAt(y, r.Off)); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(x, y) {
			return false
		}
	}
	return slices.Equal(a.Replayed.Over, b.Replayed.Over)
}

// TestNTFSLogInUse gives $LogFile the restart page that Windows writes while it has the file system
// mounted, and after unmounting it.
func TestNTFSLogInUse(t *testing.T) {
	const size, logFile, area = 16 << 20, 2, 48
	path := fstest.Empty(t, size)
	fstest.Tool(t, "ntfs-3g", "mkntfs", "-Q", "-q", "-F", path)

	v := fstest.Open(t, path)
	l, err := Find(v, size, true, nil)
	if err != nil || l.Systems[0].Replayed.Cut != "" {
		t.Fatalf("a new file system: %+v, %v", l, err)
	}

	for flags, inUse := range map[uint16]bool{0: true, 2: false} {
		page := append([]byte("RSTR"), make([]byte, 508)...)
		binary.LittleEndian.PutUint16(page[24:], area)
		binary.LittleEndian.PutUint16(page[28:], 1)
		binary.LittleEndian.PutUint16(page[area+14:], flags)
		if _, cut := rootNames(t, patched{v, inodeOf(t, l, logFile).Runs[0].Off, page}, size); strings.Contains(cut, "NTFS log") != inUse {
			t.Errorf("flags %d: the replay is incomplete because %q", flags, cut)
		}
	}
}

// The origin of a snapshot holds its own content, except while the snapshot is being merged into
// it.
func TestMergingSnapshot(t *testing.T) {
	const text = `vg0 {
extent_size = 8192
physical_volumes { pv0 { id = "abc" pe_start = 2048 } }
logical_volumes {
root { status = ["READ", "WRITE", "VISIBLE"] segment1 { start_extent = 0 extent_count = 4 type = "striped" stripe_count = 1 stripes = [ "pv0", 0 ] } }
snap { status = ["READ", "WRITE"] segment1 { start_extent = 0 extent_count = 4 type = "striped" stripe_count = 1 stripes = [ "pv0", 4 ] } }
snapshot0 { status = ["READ", "WRITE", "VISIBLE"] segment1 { start_extent = 0 extent_count = 4 type = "snapshot" chunk_size = 8 origin = "root" cow_store = "snap" } }
} }`

	if vg := parseVG([]byte(text), "abc"); len(vg.volumes) != 1 || len(vg.merging) != 0 {
		t.Errorf("with a snapshot: %+v", vg)
	}
	if vg := parseVG([]byte(strings.Replace(text, "cow_store", "merging_store", 1)), "abc"); len(vg.volumes) != 0 || !slices.Equal(vg.merging, []string{"root"}) {
		t.Errorf("during the merge: %+v", vg)
	}
}
