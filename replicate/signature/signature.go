package signature

import (
	"encoding/binary"
	"math/bits"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec"
)

const (
	// GrainBytes is the unit in which old content is found at another address.
	GrainBytes = 256
	// BlockGrains is the number of grains in a block.
	BlockGrains = leaf.BlockSize / GrainBytes
	// Bytes is the length of the signature of one block.
	Bytes = 8*BlockGrains + 1
	// BlocksMax is the number of blocks in one request.
	BlocksMax = 4096

	grain      = GrainBytes
	grainCells = GrainBytes / codec.CellBytes
	multiplier = 0x9e3779b97f4a7c15

	flagCompressible = 1
)

// Signature describes one block. Every value is valid.
type Signature [Bytes]byte

// Of returns the signature of a whole block.
func Of(block []byte, seed uint64) (s Signature) {
	for i := range BlockGrains {
		binary.LittleEndian.PutUint64(s[8*i:], grainHash(block, i, seed))
	}
	s[Bytes-1] = flagsOf(block)
	return s
}

func grainOf(block []byte, i int) []byte { return block[i*grain:][:grain] }

func grainHash(block []byte, i int, seed uint64) uint64 {
	g := grainOf(block, i)
	return sum(rolling(g), g, seed)
}

func flagsOf(block []byte) byte {
	if codec.Compressible(block) {
		return flagCompressible
	}
	return 0
}

// Compressible returns the result of codec.Compressible for the block.
func (s *Signature) Compressible() bool { return s[Bytes-1]&flagCompressible != 0 }

// Grain returns the hashes of grain i.
func (s *Signature) Grain(i int) uint64 { return binary.LittleEndian.Uint64(s[8*i:]) }

func rolling(b []byte) (h uint64) {
	for _, x := range b {
		h = (h + uint64(x)) * multiplier
	}
	return h
}

func sum(rolled uint64, g []byte, seed uint64) uint64 {
	return rolled>>32<<32 | xxh3.HashSeed(g, seed)>>32
}

// Finder searches data for grains at every offset. It is not safe for concurrent use.
type Finder struct {
	seed   uint64
	found  map[uint64]int64 // the offset of each wanted grain, or -1
	filter []uint64         // a bit for each wanted rolling hash
	shift  int              // from a hash to its bit
}

// NewFinder returns a Finder for the given results of Signature.Grain.
func NewFinder(grains []uint64, seed uint64) *Finder {
	width := min(bits.Len(uint(len(grains)))+6, 32)
	f := &Finder{
		seed:   seed,
		found:  make(map[uint64]int64, len(grains)),
		filter: make([]uint64, 1<<(width-6)),
		shift:  64 - width,
	}

	for _, g := range grains {
		f.found[g] = -1
		f.filter[g>>f.shift/64] |= 1 << (g >> f.shift % 64)
	}

	return f
}

// leaving is the weight of the first byte of a grain in its rolling hash.
var leaving = rolling(append([]byte{1}, make([]byte, grain-1)...))

// Search looks for the grains in data, which lies at offset off and has at least the length of a
// grain.
func (f *Finder) Search(data []byte, off int64) {
	h := rolling(data[:grain])
	for at, previous := 0, ^h; ; at++ {
		if bit := h >> f.shift; f.filter[bit/64]>>(bit%64)&1 != 0 && h != previous { // a run of one byte is looked up once
			if g := sum(h, data[at:at+grain], f.seed); f.found[g] < 0 {
				f.found[g] = off + int64(at)
			}
		}
		if at+grain == len(data) {
			return
		}
		previous, h = h, (h-leaving*uint64(data[at])+uint64(data[at+grain]))*multiplier
	}
}

// Offset returns where a grain that was given to NewFinder was found, or -1.
func (f *Finder) Offset(grain uint64) int64 { return f.found[grain] }
