package layout

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/target/ranges"
)

// filled makes an image and fills it through its driver.
func (m maker) filled(t *testing.T, fill func(dir string)) string {
	t.Helper()
	path := m.image(t)
	dir, unmount := fstest.Mount(t, path, m.kind)
	fill(dir)
	unmount()
	wantTrimmed(t, path)
	return path
}

// numberIn returns the number that a pattern's group matches in what a program printed.
func numberIn(t *testing.T, text, pattern string) int64 {
	t.Helper()
	m := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if m == nil {
		t.Fatalf("no %s in %s", pattern, text)
	}
	n, err := strconv.ParseInt(m[1], 0, 64)
	must(t, err)
	return n
}

// wantNeeded fails unless some file is found to use the 512 bytes at off.
func wantNeeded(t *testing.T, path, what string, off int64) {
	t.Helper()
	if avoid, err := onlySystem(t, path).filesOutside(t.Context(), ranges.Set{{Off: off, Len: 512}}); avoid || err != nil {
		t.Errorf("%s at %d may be free: %v", what, off, err)
	}
}

// withAttributes makes the file "file", of 7 bytes, with n extended attributes.
func withAttributes(t *testing.T, n, size int) func(dir string) {
	return func(dir string) {
		file := filepath.Join(dir, "file")
		must(t, os.WriteFile(file, noise(7), 0o600))
		for i := range n {
			must(t, unix.Setxattr(file, fmt.Sprint("user.", i), noise(size), 0))
			must(t, os.WriteFile(fmt.Sprint(file, i), noise(4096), 0o600))
			synced(t, fmt.Sprint(file, i)) // its block separates the attributes' blocks
		}
	}
}

func synced(t *testing.T, file string) {
	t.Helper()
	f, err := os.Open(file)
	must(t, err)
	defer f.Close()
	must(t, f.Sync())
}

func TestPlacesOfExt4(t *testing.T) {
	path := ext4Maker.filled(t, withAttributes(t, 1, 2000))
	stat := fstest.Tool(t, "e2fsprogs", "debugfs", "-R", "stat file", path)
	wantNeeded(t, path, "the block of attributes", 4096*numberIn(t, stat, `File ACL: (\d+)`))
}

func TestPlacesOfXFS(t *testing.T) {
	for _, c := range []struct {
		options    string
		attributes int
		block      string // the inode field that names an attribute block
	}{
		{"", 1, `a\.bmx.* = .*\s+0:\[0,(\d+),`},
		{" -i nrext64=1", 1, `a\.bmx.* = .*\s+0:\[0,(\d+),`},
		{"", 40, `a\.bmbt\.ptrs.* = (?:1:)?(\d+)`},
	} {
		m := xfsMaker
		m.mkfs += c.options
		path := m.filled(t, withAttributes(t, c.attributes, 5000))
		inode := fstest.Tool(t, m.debian, "xfs_db", "-r", "-c", "path /file", "-c", "print", path)
		wantNeeded(t, path, "the fork of attributes", 4096*numberIn(t, inode, c.block)) // in the first group, blocks count from the start
		first := fstest.Tool(t, m.debian, "xfs_db", "-r", "-c", "path /file", "-c", "ablock 0", "-c", "daddr", path)
		wantNeeded(t, path, "the first block of attributes", 512*numberIn(t, first, `daddr is (\d+)`))
	}
}

// withStreams makes an NTFS whose file "file" has so many named streams that they need an attribute
// list outside its record.
func withStreams(t *testing.T) string {
	t.Helper()
	path, file := ntfsMaker.image(t), filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(file, noise(70_000), 0o600))
	fstest.Tool(t, "ntfs-3g", "ntfscp", path, file, "file")
	for i := range 16 {
		fstest.Tool(t, "ntfs-3g", "ntfscp", "-N", fmt.Sprint("stream", i), path, file, "file")
	}
	wantTrimmed(t, path)
	return path
}

// Each used cluster of an intact NTFS belongs to some attribute.
func TestPlacesOfNTFS(t *testing.T) {
	path := withStreams(t)
	s := onlySystem(t, path)
	all := ranges.Set{{Len: s.Size() / 4096 * 4096}}
	free, err := s.Free(all)
	must(t, err)

	for _, r := range all.Without(free) {
		for off := r.Off; off < r.End(); off += 4096 {
			if wantNeeded(t, path, "a cluster in use", off); t.Failed() {
				return
			}
		}
	}
}
