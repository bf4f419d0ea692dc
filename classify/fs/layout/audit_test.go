package layout

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

func wantDamaged(t *testing.T, path string) {
	t.Helper()
	if unused, doubt := unusedOf(t, path); len(unused) > 0 || !strings.Contains(doubt, "damaged") {
		t.Errorf("%d ranges, doubt %q", len(unused), doubt)
	}
}

// oneFile creates a directory with a 1 MiB file.
func oneFile(t *testing.T) (dir, file string) {
	t.Helper()
	dir = t.TempDir()
	file = filepath.Join(dir, "file")
	must(t, os.WriteFile(file, noise(1<<20), 0o600))
	return dir, file
}

func TestAuditOfExt4(t *testing.T) {
	// The file has inode 12, the last in use of 64 in the first group.
	for name, script := range map[string]string{
		"a file is free in both bitmaps":       "freei file\nfreeb FIRST 256",
		"and the counts agree":                 "freei file\nfreeb FIRST 256\nset_bg 0 free_inodes_count 53\nset_bg 0 free_blocks_count MORE",
		"an inode is beyond those ever used":   "set_bg 0 itable_unused 53",
		"an inode in use is empty":             "clri file",
		"the count of free blocks is wrong":    "set_bg 0 free_blocks_count MORE",
		"the count of free inodes is wrong":    "set_bg 0 free_inodes_count 53",
		"a group that was never used has some": "set_bg 1 free_inodes_count 63",
		"a table of inodes is nowhere":         "set_bg 1 inode_table 0",
	} {
		t.Run(name, func(t *testing.T) {
			dir, _ := oneFile(t)
			path := maker{"ext4", "e2fsprogs", 256 << 20, "mkfs.ext4 -q -F -b 4096 -N 128 -d " + dir, ""}.image(t)
			wantTrimmed(t, path)
			first := inodeSized(t, path, 1<<20).Runs[0].Off / 4096
			free := numberIn(t, fstest.Tool(t, "e2fsprogs", "dumpe2fs", path), `(\d+) free blocks, 52 free inodes`)
			script = strings.NewReplacer("FIRST", fmt.Sprint(first), "MORE", fmt.Sprint(free+256)).Replace(script)
			must(t, os.WriteFile(path+".cmd", []byte(script+"\n"), 0o600))
			fstest.Tool(t, "e2fsprogs", "debugfs", "-w", "-f", path+".cmd", path)
			wantDamaged(t, path)
		})
	}
}

// The inode bitmaps of all groups but the first are zeroes, and hide the files whose blocks a
// zeroed block bitmap calls free.
func TestZeroedBitmapsOfExt4(t *testing.T) {
	dir, _ := oneFile(t)
	for i := range 40 {
		must(t, os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), noise(400<<10), 0o600))
	}

	for _, mkfs := range []string{"mkfs.ext4", "mkfs.ext2"} {
		path := maker{"ext4", "e2fsprogs", 32 << 20, mkfs + " -q -F -b 1024 -N 64 -d " + dir, ""}.image(t)
		wantTrimmed(t, path)
		_, groups, _ := strings.Cut(fstest.Tool(t, "e2fsprogs", "dumpe2fs", path), "Group 1:")
		for _, group := range strings.Split(groups, "\nGroup ") {
			overwrite(t, path, 1024*numberIn(t, group, `Inode bitmap at (\d+)`), make([]byte, 1024))
		}
		_, last, _ := strings.Cut(groups, "Group 2:")
		overwrite(t, path, 1024*numberIn(t, last, `Block bitmap at (\d+)`), make([]byte, 1024))
		wantDamaged(t, path)
	}
}

// Block groups of every layout pass the audit.
func TestSoundExt4IsTrimmed(t *testing.T) {
	dir, _ := oneFile(t)
	for _, options := range []string{"-t ext2 -r 0", "-t ext4 -O ^64bit,^metadata_csum,uninit_bg", "-t ext4 -O quota,project,mmp,inline_data,ea_inode",
		"-t ext4 -O sparse_super2,orphan_file -g 1032", "-t ext4 -b 65536"} {
		t.Run(options, func(t *testing.T) {
			wantTrimmed(t, maker{"ext4", "e2fsprogs", 50<<20 + 13<<10, "mke2fs -q -F " + options + " -d " + dir, ""}.image(t))
		})
	}
}

func TestAuditOfXFS(t *testing.T) {
	// The file has inode 131, the fourth and last in use of the first chunk.
	const hide = "agi 0;addr root;write -d -- recs[1].free -8"
	for name, script := range map[string]string{
		"a file is free in the tree of inodes": hide,
		"and the count agrees":                 hide + ";agi 0;write -d freecount 61",
		"an inode in use is empty":             "inode 131;write -d core.magic 0",
		"a block of the tree is lost":          "agi 1;write -d count 64",
		"a header is lost":                     "agi 1;write -d magicnum 0",
		"the count of free inodes is wrong":    "agi 0;write -d freecount 61",
		"the count of free blocks is wrong":    "agf 1;write -d freeblks 1",
	} {
		t.Run(name, func(t *testing.T) {
			dir, file := oneFile(t)
			m, proto := xfsMaker, filepath.Join(dir, "proto")
			must(t, os.WriteFile(proto, []byte("-\n0 0\nd--755 0 0\nfile ---644 0 0 "+file+"\n$\n"), 0o600))
			m.mkfs += " -p " + proto
			path := m.image(t)
			wantTrimmed(t, path)

			args := []string{"-x", path}
			for _, command := range strings.Split(script, ";") {
				args = append(args, "-c", command)
			}

			fstest.Tool(t, m.debian, "xfs_db", args...)
			wantDamaged(t, path)
		})
	}
}

// freeInNTFS clears the bits of $Bitmap for the clusters of a range.
func freeInNTFS(t *testing.T, path string, r target.Range) {
	t.Helper()
	s := onlySystem(t, path)
	ino, err := s.Inode(6)
	must(t, err)
	bitmap := make([]byte, ino.Size)
	must(t, s.View.ReadAt(bitmap, ino.Runs[0].Off))
	for c := r.Off / 4096; c < r.End()/4096; c++ {
		bitmap[c/8] &^= 1 << (c % 8)
	}
	overwrite(t, path, ino.Runs[0].Off, bitmap)
}

func TestAuditOfNTFS(t *testing.T) {
	for name, at := range map[string]int64{
		"a record has no signature":     0,
		"a record is torn":              510,
		"a record says that it is free": 0x16,
	} {
		t.Run(name, func(t *testing.T) {
			_, file := oneFile(t)
			path := ntfsMaker.image(t)
			fstest.Tool(t, "ntfs-3g", "ntfscp", path, file, "file")
			wantTrimmed(t, path)
			ino := inodeSized(t, path, 1<<20)
			freeInNTFS(t, path, fs.Places(ino.Runs)[0])
			overwrite(t, path, ino.Record.Off+at, []byte{0, 0})
			wantDamaged(t, path)
		})
	}

	t.Run("a list of attributes is lost", func(t *testing.T) {
		path := withStreams(t)
		before := inodeSized(t, path, 70_000)
		list := fstest.Tool(t, "ntfs-3g", "ntfsinfo", "-v", "-F", "file", path)
		overwrite(t, path, 4096*numberIn(t, list, `(?s)\$ATTRIBUTE_LIST.*?Runlist:.*?0x0\s+(0x\w+)`), make([]byte, 4096))
		freeInNTFS(t, path, ranges.Union(before.Extra).Without(ranges.Union(inodeSized(t, path, 70_000).Extra))[0])
		wantDamaged(t, path)
	})
}
