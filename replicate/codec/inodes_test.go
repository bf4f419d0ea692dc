package codec

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
)

// Byte offsets and sizes on the test volume.
const (
	xfsSize   = 16 << 20
	xfsLog    = 4 << 20
	xfsInodes = 1 << 20
)

// xfsImage is a volume that has the superblock of an XFS file system, and nothing else.
func xfsImage() []byte {
	b := make([]byte, xfsSize)
	be := binary.BigEndian
	copy(b, "XFSB")
	be.PutUint32(b[4:], 4096)
	be.PutUint64(b[8:], xfsSize/4096)
	be.PutUint64(b[48:], xfsLog/4096)
	be.PutUint64(b[56:], 128)
	be.PutUint32(b[84:], xfsSize/4096)
	be.PutUint32(b[88:], 1)
	be.PutUint32(b[96:], 512)
	be.PutUint16(b[100:], 5)
	be.PutUint16(b[102:], 512)
	be.PutUint16(b[104:], inodeBytes)
	b[123], b[124] = 3, 12
	return b
}

// xfsInode returns inode number n after some change, in its on-disk form.
func xfsInode(rnd *rand.Rand, n uint64, bigTime bool) []byte {
	b := make([]byte, inodeBytes)
	for i := 8; i < inodeCore; i++ {
		b[i] = byte(rnd.Uint32())
	}

	copy(b, "IN\x81\xa4\x03\x02")
	binary.BigEndian.PutUint64(b[inodeNumber:], n)
	binary.BigEndian.PutUint64(b[inodeChange:], 7)
	binary.BigEndian.PutUint64(b[inodeFlags2:], 0)

	if bigTime {
		binary.BigEndian.PutUint64(b[inodeFlags2:], inodeBigTime)
	}

	fill(rnd, b[inodeCore:inodeCore+16]) // one extent
	seal(b)
	return b
}

// item returns the inode in its log form: the core, another header, and the extents.
func item(t testing.TB, inode []byte) []byte {
	t.Helper()
	b := make([]byte, inodeBytes)
	if !logged(b, inode) {
		t.Fatal("not taken for an inode")
	}
	clear(b[112:120]) // its own log position is not known yet
	return slices.Concat(make([]byte, 80), b[:inodeCore], make([]byte, opHeader), b[inodeCore:inodeCore+16])
}

func TestInodeThereAndBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := rapid.SliceOfN(rapid.Byte(), inodeBytes, inodeBytes).Draw(t, "inode")
		copy(b, "IN")
		b[4] = 3

		var out [inodeBytes]byte
		if bytes.Equal(b[inodeCRC:inodeCRC+4], sealed(b)[inodeCRC:inodeCRC+4]) == logged(out[:], b) {
			seal(b)
		}
		if !logged(out[:], b) {
			t.Fatal("not taken for an inode")
		}
		if inodesOf(out[:]); !bytes.Equal(out[:], b) {
			t.Errorf("%x became %x", b, out)
		}

		b[300]++
		if logged(out[:], b) {
			t.Error("an inode whose checksum is wrong")
		}
	})
}

func sealed(b []byte) []byte {
	c := bytes.Clone(b)
	seal(c)
	return c
}

// TestInodesFromLog writes inodes to a volume's log and then to their home locations. They cost a
// few bytes each, whether the encoder saw the log being written or reads it later. The older format
// lacks this saving.
func TestInodesFromLog(t *testing.T) {
	const count = 400
	for _, c := range []struct {
		name         string
		bigTime      bool
		newEncoder   bool
		formatMax    uint32
		least, atMax int
	}{
		{"log seen", true, false, FrameType, 0, 12 * count},
		{"log read", true, true, FrameType, 0, 12 * count},
		{"times of two numbers", false, true, FrameType, 0, 12 * count},
		{"older format", true, false, inodeFrameType - 1, 60 * count, 600 * count},
	} {
		t.Run(c.name, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(1, 2))
			old := xfsImage()
			known, err := classify.ReadMap(memView(old), xfsSize)
			if err != nil || known.FileSystem() != "xfs" {
				t.Fatalf("file system %q, %v", known.FileSystem(), err)
			}

			logs, home := slices.Clone(old), []byte(nil)
			at := xfsLog + 4096
			for n := range uint64(count) {
				inode := xfsInode(rnd, 1000+n, c.bigTime)
				it := item(t, inode)
				if at/4096 != (at+len(it))/4096 {
					at = (at + len(it)) / 4096 * 4096
				}
				at += copy(logs[at:], it)
				home = append(home, inode...)
			}

			changes := func(old, new []byte, off, n int64) []VolumeChange {
				return []VolumeChange{{
					Volume:  volumeID(1),
					Size:    xfsSize,
					Old:     memView(old),
					New:     memView(new),
					Map:     known,
					Extents: []Extent{{Off: off, Len: n}},
				}}
			}

			e := NewEncoder(Options{})
			e.WriteUpTo(c.formatMax)
			encodeAll(t, e, changes(old, logs, xfsLog, 2<<20))
			e.Accept()

			if c.newEncoder {
				e = NewEncoder(Options{})
			}

			after := slices.Clone(logs)
			copy(after[xfsInodes:], home)
			after[xfsInodes+5*inodeBytes+inodeCRC]++ // one that is damaged

			_, packs := encodeAll(t, e, changes(logs, after, xfsInodes, int64(len(home))))
			sum := 0
			for _, p := range packs {
				sum += len(p)
			}

			if sum < c.least || sum > c.atMax {
				t.Errorf("%d bytes for %d inodes, want %d to %d", sum, count, c.least, c.atMax)
			}

			got := apply(t, packs, map[ident.VolumeID][]byte{volumeID(1): logs}, map[ident.VolumeID]int64{volumeID(1): xfsSize})
			if !bytes.Equal(got[volumeID(1)], after) {
				t.Error("decoded to something else")
			}
		})
	}
}

// TestOverlay replaces matches in every possible arrangement.
func TestOverlay(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func(name string) (out []match) {
			at := 0
			for range rapid.IntRange(0, 8).Draw(t, name) {
				at += rapid.IntRange(0, 5).Draw(t, "gap")
				n := rapid.IntRange(1, 9).Draw(t, "bytes")
				out = append(out, match{at: at, n: n, op: opSelf})
				at += n
			}
			return out
		}

		matches, over := draw("matches"), draw("over")
		var want [200]byte
		for k, list := range [][]match{matches, over} {
			for _, m := range list {
				for i := range m.n {
					want[m.at+i] = byte(1 + k)
				}
			}
		}

		for i := range over {
			over[i].op = opInner
		}

		var got [200]byte
		end := 0
		for _, m := range overlay(slices.Clone(matches), over) {
			if m.at < end || m.n <= 0 {
				t.Fatalf("%+v after %d", m, end)
			}
			end = m.at + m.n
			for i := range m.n {
				if got[m.at+i] = 1; m.op == opInner {
					got[m.at+i] = 2
				}
			}
		}

		if got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
