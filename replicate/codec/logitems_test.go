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

// pieces returns a log item with runs of pieces from content, which starts at sector. Each run
// follows an operation header of transaction id.
func pieces(id uint32, sector uint64, content []byte, runs ...[2]int) []byte {
	le := binary.LittleEndian
	h := make([]byte, pieceMap+4)
	le.PutUint16(h, pieceItem)
	le.PutUint16(h[2:], uint16(1+len(runs)))
	le.PutUint16(h[6:], uint16(len(content)/sectorBytes))
	le.PutUint64(h[8:], sector)
	le.PutUint32(h[16:], 1)

	var out []byte
	for _, r := range runs {
		op := make([]byte, opHeader)
		binary.BigEndian.PutUint32(op, id)
		binary.BigEndian.PutUint32(op[4:], uint32(r[1]*pieceBytes))
		out = append(append(out, op...), content[r[0]*pieceBytes:][:r[1]*pieceBytes]...)
		for i := range r[1] {
			h[pieceMap+(r[0]+i)/8] |= 1 << ((r[0] + i) % 8)
		}
	}

	return append(h, out...)
}

// TestLogFromLog writes inodes and pieces to a volume's log, changes each a little, and logs them
// again in another order. They cost a few bytes each, whether the encoder saw the log being written
// or reads it later. The file system's offset in the volume does not matter.
func TestLogFromLog(t *testing.T) {
	const count = 300
	for _, c := range []struct {
		name       string
		newEncoder bool
		formatMax  uint32
		least      int
		most       int
	}{
		{"log seen", false, FrameType, 0, 15 * count},
		{"log read", true, FrameType, 0, 15 * count},
		{"older format", true, inodeFrameType - 1, 60 * count, 600 * count},
	} {
		t.Run(c.name, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(3, 4))
			old := xfsImage()
			for k := range count { // blocks of directories
				fill(rnd, old[xfsInodes+k*4096:][:1024])
			}

			known, err := classify.ReadMap(memView(old), xfsSize)
			if err != nil {
				t.Fatal(err)
			}

			var inodes [][]byte
			for n := range uint64(count) {
				inodes = append(inodes, xfsInode(rnd, 1000+n, true))
			}

			logs, at := slices.Clone(old), xfsLog+1024
			for _, ino := range inodes {
				at += copy(logs[at:], item(t, ino))
			}

			change := func(old, new []byte, off, n int64) []VolumeChange {
				return []VolumeChange{{
					Volume:  volumeID(1),
					Size:    xfsSize,
					Old:     memView(old),
					New:     memView(new),
					Map:     known,
					Extents: []Extent{{Off: off, Len: n}},
				}}
			}

			e := NewEncoder(Options{IndexBytes: -1})
			e.WriteUpTo(c.formatMax)
			encodeAll(t, e, change(old, logs, xfsLog, 1<<20))
			e.Accept()

			if c.newEncoder {
				e = NewEncoder(Options{IndexBytes: -1})
				e.WriteUpTo(c.formatMax)
			}

			after, at := slices.Clone(logs), xfsLog+1<<20+512
			begin := at

			for _, k := range rnd.Perm(count) {
				inodes[k][2] ^= 1 // its mode
				inodes[k][inodeChange+7]++
				seal(inodes[k])
				at += copy(after[at:], item(t, inodes[k]))
				dir := slices.Clone(old[xfsInodes+k*4096:][:4096])
				dir[300]++
				at += copy(after[at:], pieces(7, uint64(xfsInodes+k*4096)/sectorBytes, dir, [2]int{0, 1}, [2]int{2, 2}))
			}

			_, packs := encodeAll(t, e, change(logs, after, int64(begin)&^4095, 1<<20-4096))
			sum := 0
			for _, p := range packs {
				sum += len(p)
			}

			if sum < c.least || sum > c.most {
				t.Errorf("%d bytes for %d inodes and blocks, want %d to %d", sum, count, c.least, c.most)
			}

			got := apply(t, packs, map[ident.VolumeID][]byte{volumeID(1): logs}, map[ident.VolumeID]int64{volumeID(1): xfsSize})
			if !bytes.Equal(got[volumeID(1)], after) {
				t.Error("decoded to something else")
			}
		})
	}
}

// TestWithout takes ranges out of matches.
func TestWithout(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var matches []match
		var ranges [][2]int

		var want [100]bool
		at := 0
		for range rapid.IntRange(0, 8).Draw(t, "matches") {
			at += rapid.IntRange(0, 5).Draw(t, "gap")
			n := rapid.IntRange(1, 6).Draw(t, "bytes")
			matches = append(matches, match{at: at, n: n, op: opSelf})
			for range n {
				want[at] = true
				at++
			}
		}

		at = 0
		for range rapid.IntRange(0, 8).Draw(t, "ranges") {
			at += rapid.IntRange(0, 5).Draw(t, "gap")
			n := rapid.IntRange(1, 6).Draw(t, "bytes")
			ranges = append(ranges, [2]int{at, at + n})
			for range n {
				want[at] = false
				at++
			}
		}

		var got [100]bool
		end := 0
		for _, m := range without(matches, ranges) {
			if m.at < end || m.n <= 0 {
				t.Fatalf("%+v after %d", m, end)
			}
			end = m.at + m.n
			for i := range m.n {
				got[m.at+i] = true
			}
		}

		if got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

// patched is base with b overlaid at offset at.
type patched struct {
	base memView
	at   int64
	b    []byte
}

func (p patched) ReadAt(b []byte, off int64) error {
	if err := p.base.ReadAt(b, off); err != nil {
		return err
	}
	if from, to := max(off, p.at), min(off+int64(len(b)), p.at+int64(len(p.b))); from < to {
		copy(b[from-off:to-off], p.b[from-p.at:])
	}
	return nil
}

// FuzzEncodeLog encodes logs with arbitrary content. Encode itself decodes and compares.
func FuzzEncodeLog(f *testing.F) {
	rnd := rand.New(rand.NewPCG(5, 6))
	f.Add(item(f, xfsInode(rnd, 9, true)), item(f, xfsInode(rnd, 9, false)))
	f.Add(pieces(1, 0, make([]byte, 4096), [2]int{0, 1}, [2]int{4, 28}), pieces(1, 1<<44, make([]byte, 1024), [2]int{3, 1}))
	f.Add(pieces(1, 8, make([]byte, 4096), [2]int{0, 1}), pieces(1, 8, make([]byte, 4096), [2]int{0, 1}))
	const size = xfsLog + 512*4096
	base := memView(xfsImage()[:size])

	known, err := classify.ReadMap(memView(xfsImage()), xfsSize)
	if err != nil {
		f.Fatal(err)
	}

	f.Fuzz(func(t *testing.T, before, now []byte) {
		now = now[:min(len(now), 64<<10)]
		if len(now) == 0 {
			return
		}

		const at = xfsLog + 1<<20
		ch := []VolumeChange{{
			Volume:  volumeID(1),
			Size:    size,
			Old:     patched{base, xfsLog, before[:min(len(before), 64<<10)]},
			New:     patched{base, at, now},
			Map:     known,
			Extents: []Extent{{Off: at, Len: int64(len(now))}},
		}}

		encodeAll(t, NewEncoder(Options{IndexBytes: -1}), ch)
	})
}
