package layout

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/target"
)

// wantKept returns the 1 MiB file, after checking that a trim would discard none of it.
func wantKept(t *testing.T, path string) *fs.Inode {
	t.Helper()
	wantTrimmed(t, path)
	ino := inodeSized(t, path, 1<<20)
	if unused, _ := unusedOf(t, path); len(ino.Runs) == 0 || unused.Touches(append(fs.Places(ino.Runs), ino.Record)...) {
		t.Fatalf("unused %v, the file has %v", unused, ino.Runs)
	}
	return ino
}

func TestXFSInodeOfVersion1(t *testing.T) {
	image := func(t *testing.T, options string) string {
		dir, file := oneFile(t)
		m, proto := xfsMaker, filepath.Join(dir, "proto")
		must(t, os.WriteFile(proto, []byte("-\n0 0\nd--755 0 0\nfile ---644 0 0 "+file+"\n$\n"), 0o600))
		m.mkfs += options + " -p " + proto
		path := m.image(t)
		at := inodeSized(t, path, 1<<20).Record.Off
		overwrite(t, path, at+4, []byte{1})
		overwrite(t, path, at+6, []byte{0, 1}) // the link count moves here
		overwrite(t, path, at+16, make([]byte, 4))
		return path
	}

	t.Run("is a file in version 4", func(t *testing.T) {
		path := image(t, " -m crc=0")
		xfsMaker.run(t, xfsMaker.check, path)
		ino := wantKept(t, path)
		if ino.Links != 1 {
			t.Errorf("%d links", ino.Links)
		}
		unused, _ := unusedOf(t, path)
		extent := uint64(unused[0].Off/4096)<<21 | 256 // in the first allocation group
		overwrite(t, path, ino.Record.Off+108, binary.BigEndian.AppendUint64(nil, extent))
		wantDamaged(t, path)
	})

	t.Run("is damage in version 5", func(t *testing.T) { wantDamaged(t, image(t, "")) })
}

// splitMFT relocates the end of a single-run MFT with 512-byte clusters, starting at volume offset
// from. It returns the new offset of that part.
func splitMFT(t *testing.T, path string, from int64) int64 {
	t.Helper()
	const cluster = 512

	le, s := binary.LittleEndian, onlySystem(t, path)
	read := func(off, n int64) []byte {
		b := make([]byte, n)
		must(t, s.View.ReadAt(b, off))
		return b
	}

	runOf := func(record uint64) fs.Run {
		ino, err := s.Inode(record)
		if err != nil || len(ino.Runs) != 1 {
			t.Fatalf("record %d: %+v, %v", record, ino, err)
		}
		return ino.Runs[0]
	}

	mft, mirror, bitmap := runOf(0), runOf(1), runOf(6)
	unused, _ := unusedOf(t, path)
	to, n := unused[len(unused)-1].Off, mft.Off+mft.Len-from
	overwrite(t, path, to, read(from, n))
	overwrite(t, path, from, make([]byte, n))

	bits := read(bitmap.Off, bitmap.Len)
	for i := range n / cluster {
		for _, c := range []int64{from/cluster + i, to/cluster + i} {
			bits[c/8] ^= 1 << (c % 8)
		}
	}

	overwrite(t, path, bitmap.Off, bits)

	runs := make([]byte, 16)
	for i, r := range []target.Range{{Off: mft.Off, Len: from - mft.Off}, {Off: to - mft.Off, Len: n}} {
		runs[7*i] = 0x42 // two bytes of length, four of offset
		le.PutUint16(runs[7*i+1:], uint16(r.Len/cluster))
		le.PutUint32(runs[7*i+3:], uint32(r.Off/cluster))
	}

	record := read(mft.Off, 510) // all its content lies before its first fixup
	at := uint32(le.Uint16(record[0x14:]))
	for le.Uint32(record[at:]) != 0x80 {
		at += le.Uint32(record[at+4:])
	}

	was := le.Uint32(record[at+4:])
	record = slices.Concat(record[:at+64], runs, record[at+was:])[:510]
	le.PutUint32(record[at+4:], 80)
	le.PutUint32(record[0x18:], le.Uint32(record[0x18:])+80-was)
	overwrite(t, path, mft.Off, record)
	overwrite(t, path, mirror.Off, record)
	return to
}

func TestNTFSRecordInTwoRuns(t *testing.T) {
	_, file := oneFile(t)
	m := ntfsMaker
	m.mkfs += " -c 512"
	path := m.image(t)
	fstest.Tool(t, m.debian, "ntfscp", path, file, "file")
	half := splitMFT(t, path, inodeSized(t, path, 1<<20).Record.Off+512)
	m.run(t, m.check, path)

	if fstest.Tool(t, m.debian, "ntfscat", path, "file") != string(noise(1<<20)) {
		t.Fatal("ntfscat reads another file")
	}
	if ino := wantKept(t, path); ino.Record.Len != 512 {
		t.Errorf("the record is said to lie at %v, beyond its run", ino.Record)
	}
	if unused, _ := unusedOf(t, path); unused.Touches(target.Range{Off: half, Len: 512}) {
		t.Error("the second half of the record is unused")
	}

	overwrite(t, path, half+510, []byte{0, 0}) // torn
	wantDamaged(t, path)
}
