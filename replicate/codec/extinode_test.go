package codec

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/crc32c"
)

// sealExt writes an inode's checksum as ext4 does: seeded by the file system, inode number and
// generation, over the inode with both checksum halves zeroed.
func sealExt(b []byte, seed uint32) {
	putSum(b, 0)
	putSum(b, ^crc32c.Update(^seed, b))
}

// A changed inode is sent with its previous checksum, and the conversion is reversible.
func TestSumsOfInodes(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 1))
	for range 200 {
		before, seed := make([]byte, extInodeBytes), rnd.Uint32()
		fill(rnd, before)
		sealExt(before, seed)

		now := slices.Clone(before)
		for range rnd.IntN(20) {
			now[rnd.IntN(len(now))]++
		}

		sealExt(now, seed)
		b := slices.Clone(now)
		if convertSums(b, before); sumOf(b) != sumOf(before) {
			t.Fatalf("travels with %08x, want %08x", sumOf(b), sumOf(before))
		}
		if convertSums(b, before); !bytes.Equal(b, now) {
			t.Fatal("does not turn back")
		}
	}
}

func inodeTable(known *classify.Map) int64 {
	at := int64(0)
	for kind, end := known.RegionAt(at); kind != classify.InodeTable; kind, end = known.RegionAt(at) {
		at = end
	}
	return at
}

// TestInodeFromTheBeginning copies the start of the volume into an inode table, after an inode's
// first bytes. The source of those first bytes would then lie before the start of the volume.
func TestInodeFromTheBeginning(t *testing.T) {
	const size = 32 << 20
	path := fstest.Empty(t, size)
	fstest.Tool(t, "e2fsprogs", "mkfs.ext4", "-q", "-F", "-b", "4096", path)

	old := make(memView, size)
	if err := fstest.Open(t, path).ReadAt(old, 0); err != nil {
		t.Fatal(err)
	}

	known, err := classify.ReadMap(old, size)
	if err != nil {
		t.Fatal(err)
	}

	fill(rand.New(rand.NewPCG(7, 3)), old[:1024]) // for a boot loader; ext4 leaves it alone
	new, table := slices.Clone(old), inodeTable(known)
	copy(new[table:], "bytes that are new, thirty two..")
	copy(new[table+32:], old[:blockSize])
	new[table+extSumLow]++
	new[table+extSumHigh]++
	v, e := volumeID(1), NewEncoder(Options{})
	e.WriteUpTo(extInodeFrameType)

	change := []VolumeChange{{
		Volume:  v,
		Size:    size,
		Old:     old,
		New:     new,
		Map:     known,
		Extents: []Extent{{Off: table, Len: 2 * blockSize}},
	}}

	_, _ = encodeAll(t, e, change) // indexes the volume's content
	_, packs := encodeAll(t, e, change)
	if got := apply(t, packs, map[ident.VolumeID][]byte{v: old}, map[ident.VolumeID]int64{v: size}); !bytes.Equal(got[v], new) {
		t.Errorf("differs at %d", matchForward(got[v], new))
	}
}

// TestInodesWithoutSums changes the times of many ext4 inodes, one of which has a wrong checksum.
// Each costs four bytes less than in the older format, and all decode correctly.
func TestInodesWithoutSums(t *testing.T) {
	const size, count = 32 << 20, 512
	path := fstest.Empty(t, size)
	fstest.Tool(t, "e2fsprogs", "mkfs.ext4", "-q", "-F", "-b", "4096", path)

	old := make(memView, size)
	if err := fstest.Open(t, path).ReadAt(old, 0); err != nil {
		t.Fatal(err)
	}

	known, err := classify.ReadMap(old, size)
	if err != nil {
		t.Fatal(err)
	}

	table := inodeTable(known)
	rnd := rand.New(rand.NewPCG(7, 2))
	new := slices.Clone(old)
	for i := range count {
		at := table + int64(i*extInodeBytes)
		for _, b := range [][]byte{old[at : at+extInodeBytes], new[at : at+extInodeBytes]} {
			copy(b, "some inode, the same before")
			copy(b[0x28:0x7c], "and where its content is, which does not change when only its times do, nor its mode")
			fill(rnd, b[0x84:0x88])
			sealExt(b, uint32(i))
		}
	}

	new[table+77*extInodeBytes+extSumLow]++

	sizes := map[uint32]int{}
	for _, formatMax := range []uint32{extInodeFrameType - 1, extInodeFrameType} {
		e := NewEncoder(Options{})
		e.WriteUpTo(formatMax)

		v := volumeID(1)
		_, packs := encodeAll(t, e, []VolumeChange{{
			Volume:  v,
			Size:    size,
			Old:     old,
			New:     new,
			Map:     known,
			Extents: []Extent{{Off: table, Len: count * extInodeBytes}},
		}})

		got := apply(t, packs, map[ident.VolumeID][]byte{v: old}, map[ident.VolumeID]int64{v: size})
		if !bytes.Equal(got[v], new) {
			t.Errorf("format %d: differs at %d", formatMax, matchForward(got[v], new))
		}

		sizes[formatMax] = len(packs[0])
	}

	if was, is := sizes[extInodeFrameType-1], sizes[extInodeFrameType]; was-is < 4*(count-4) {
		t.Errorf("%d inodes take %d bytes, with checksums %d", count, is, was)
	}
}
