package codec

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/intercept/ident"
)

// classExample returns an epoch that is typical of a class.
func classExample(t testing.TB, class classify.Class) VolumeChange {
	if class == classify.MetadataOnly {
		return touchedInodes(t)
	}

	rnd, old := rand.New(rand.NewPCG(1, 2)), make(memView, 2<<20)
	fillRecords(old, rnd)

	now := bytes.Clone(old)
	c := VolumeChange{Volume: volumeID(1), Size: int64(len(old)), Old: old, New: memView(now)}
	for at := 0; at < len(now); at += 4 * blockSize {
		block := now[at:][:blockSize]
		switch class {
		case classify.SmallData:
			copy(block[rnd.IntN(blockSize-16):][:16], old[rnd.IntN(len(old)-16):])
		case classify.MediumData:
			text(rnd, block[100+rnd.IntN(2000):][:1000])
		case classify.LargeData:
			copyRecords(block, old, rnd)
		}
		c.Extents = append(c.Extents, Extent{Off: int64(at), Len: blockSize})
	}

	return c
}

// touchedInodes returns an epoch that changes the times of 512 inodes of ext4.
func touchedInodes(t testing.TB) VolumeChange {
	const size, count = 16 << 20, 512
	path, old := fstest.Empty(t, size), make(memView, size)
	fstest.Tool(t, "e2fsprogs", "mkfs.ext4", "-q", "-F", "-b", "4096", path)

	if err := fstest.Open(t, path).ReadAt(old, 0); err != nil {
		t.Fatal(err)
	}

	known, err := classify.ReadMap(old, size)
	if err != nil {
		t.Fatal(err)
	}

	rnd, now, table := rand.New(rand.NewPCG(7, 2)), bytes.Clone(old), inodeTable(known)
	for i := range int64(count) {
		before, after := old[table+i*extInodeBytes:][:extInodeBytes], now[table+i*extInodeBytes:][:extInodeBytes]
		fill(rnd, before)
		sealExt(before, uint32(i))
		copy(after, before)
		fill(rnd, after[0x84:0x88])
		sealExt(after, uint32(i))
	}

	return VolumeChange{
		Volume:  volumeID(1),
		Size:    size,
		Old:     old,
		New:     memView(now),
		Map:     known,
		Extents: []Extent{{Off: table, Len: count * extInodeBytes}},
	}
}

// ignoreClass makes e package c as if the class were not distinguished.
func ignoreClass(e *Encoder, c *VolumeChange, class classify.Class) {
	switch class {
	case classify.ZeroBlock: // the blocks are not compared with their old content
		old := bytes.Clone(c.Old.(memView))
		for _, x := range c.Extents {
			clear(old[x.Off:][:x.Len])
		}
		c.Old = memView(old)
	case classify.LargeData:
		e.paths[class] = classify.SmallData
	default:
		e.paths[class] = classify.LargeData
	}
}

func steadyEncoder(t testing.TB, c VolumeChange, pressure Pressure) *Encoder {
	e := NewEncoder(Options{})
	e.SetEffort(Effort{Pressure: pressure, Steady: true})
	if err := e.Prepare(t.Context(), []VolumeChange{c}); err != nil {
		t.Fatal(err)
	}
	return e
}

// encodeChecked encodes c, whose views are memViews, and checks the result. It returns the size of
// the packs and the reads of old content.
func encodeChecked(t *testing.T, e *Encoder, c VolumeChange) (sent, reads int) {
	t.Helper()
	var counter atomic.Int64
	old := c.Old.(memView)
	c.Old = countedReads{old, c.Size, &counter}
	_, packs := encodeAll(t, e, []VolumeChange{c})
	got := apply(t, packs, map[ident.VolumeID][]byte{c.Volume: old}, map[ident.VolumeID]int64{c.Volume: c.Size})
	if !bytes.Equal(got[c.Volume], c.New.(memView)) {
		t.Fatal("the packs decode to other content")
	}
	return len(bytes.Join(packs, nil)), int(counter.Load())
}

func TestEachClassPathSavesBytes(t *testing.T) {
	for _, class := range classPaths {
		t.Run(class.String(), func(t *testing.T) {
			c := classExample(t, class)
			e := steadyEncoder(t, c, dropBetterCompressor)
			own, reads := encodeChecked(t, e, c)
			if class == classify.SmallData && reads != len(c.Extents) {
				t.Errorf("%d small edits take %d reads", len(c.Extents), reads)
			}
			ignoreClass(e, &c, class)
			if ignored, _ := encodeChecked(t, e, c); ignored <= own {
				t.Errorf("%d bytes on the path of the class, and %d if it is ignored", own, ignored)
			}
		})
	}
}

// BenchmarkClassPaths packages an example of each class on its own path, and with the class
// ignored.
func BenchmarkClassPaths(b *testing.B) {
	for _, class := range classPaths {
		for _, ignored := range []bool{false, true} {
			b.Run(fmt.Sprintf("%v/ignored=%t", class, ignored), func(b *testing.B) {
				c := classExample(b, class)
				e := steadyEncoder(b, c, dropBetterCompressor)
				if ignored {
					ignoreClass(e, &c, class)
				}

				_, packs := encodeAll(b, e, []VolumeChange{c}) // allocates the buffers
				began := processTime(b)
				for b.Loop() {
					_, packs = encodeAll(b, e, []VolumeChange{c})
				}

				b.ReportMetric(float64((processTime(b)-began).Microseconds())/float64(b.N), "cpu-µs/op")
				b.ReportMetric(float64(len(bytes.Join(packs, nil))), "sent-bytes")
			})
		}
	}
}
