package storepack

import (
	"math/bits"
	"slices"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/replicate/pack"
)

// Ref is the location of a frame: Len bytes at offset At of store pack Pack.
type Ref struct {
	Pack, At, Len uint32
}

// Block is one changed block of a slot.
type Block struct {
	Index uint8 // position in the slot
	Class classify.Class
	Leaf  leaf.Leaf
	Data  []byte    // at most leaf.BlockSize bytes, padded with zeroes if shorter; nil if the block became zero
	Base  leaf.Leaf // with Builder.Deltas, Data is a delta against the block with this leaf
}

// Position is the location of a slot's data blocks: in frame number Frame of the batch, in order,
// starting at block First.
type Position struct {
	Frame int
	First uint8
}

// Builder encodes the changed blocks of one volume at one point as frames, for Store.Append. The
// blocks of a slot stay together, and as many neighbouring slots share a frame as fit. Not safe for
// concurrent use.
type Builder struct {
	// Encrypter encrypts the frames that are completed while it is set. If it is nil, frames are
	// not encrypted.
	Encrypter *keys.Encrypter
	// Bound is the nonce of the object being built, to which encrypted frames are bound. It is nil
	// for local packs.
	Bound *Nonce
	// Frees means that the frames replace others so that a pack can be deleted. They may use part
	// of the reserve.
	Frees bool
	// Reclaims means that the frames are the live part of a pack that is mostly dead. They may use
	// nearly all free space, because nothing else can free that pack once other writers have used
	// up the reserve.
	Reclaims bool
	// Bulk means that the frames are part of a large transfer. They bypass the cache, and their
	// writeback starts at once.
	Bulk bool
	// Hurry selects fast, weaker compression (TypeLoose).
	Hurry bool
	// Cold selects slow, stronger compression, and a pack that has only such frames.
	Cold bool
	// Deltas means that all blocks are deltas, which have their own packs. It excludes Compressors.
	Deltas bool
	// Compressors, unless nil, compress the frames in the background if Cold and Bulk are set. The
	// other fields must not change then.
	Compressors *Compressors

	queued []*queuedFrame // with the Compressors; they follow the frames in out

	head      Head
	data      []byte   // content of the frame being filled
	buf       []byte   // payload being encoded
	encrypted []byte   // the same, encrypted
	out       []byte   // encoded frames
	frames    []*Frame // decoded frames, for the cache
	refs      []Ref    // positions of the frames in out; Pack is unset
	heads     [][]byte // for each frame, its encoded Head, or nil for a record
	records   []byte   // the records, as frames of a summary
	saved     int      // bytes saved by fast compression
}

// Start begins the frames for a volume at a point. Earlier content must have been appended to a
// store or discarded with Reset.
func (b *Builder) Start(volume uint32, point uint64) {
	b.cutInBackground()
	b.head.Volume, b.head.Point = volume, point
}

// Add adds the changed blocks of a slot, in order of Index. Slots are added in ascending order. The
// data is copied.
func (b *Builder) Add(slot uint64, blocks []Block) Position {
	n := 0
	for i := range blocks {
		if blocks[i].Data != nil {
			n++
		}
	}

	if len(b.head.Blocks)+n > FrameBlocksMax || len(b.head.Slots) == FrameSlotsMax {
		b.cutInBackground()
	}

	c := SlotChange{Slot: slot}
	p := Position{Frame: len(b.frames), First: uint8(len(b.head.Blocks))}

	for _, k := range blocks {
		if k.Data == nil {
			c.Zero |= 1 << k.Index
			continue
		}

		c.Data |= 1 << k.Index
		b.head.Blocks = append(b.head.Blocks, BlockHead{Class: k.Class, Leaf: k.Leaf})
		b.data = append(b.data, k.Data...)

		if b.Deltas {
			b.head.Deltas = append(b.head.Deltas, DeltaHead{Base: k.Base, Len: uint16(len(k.Data))})
		} else {
			b.data = append(b.data, leaf.ZeroPage[len(k.Data):]...)
		}
	}

	b.head.Slots = append(b.head.Slots, c)
	return p
}

// AddZeroes is like Add for blocks that became zero. Bit i of mask stands for block i of the slot.
func (b *Builder) AddZeroes(slot uint64, mask uint16) {
	var blocks []Block
	for m := mask; m != 0; m &= m - 1 {
		blocks = append(blocks, Block{Index: uint8(bits.TrailingZeros16(m))})
	}
	if len(blocks) > 0 {
		b.Add(slot, blocks)
	}
}

// Record adds a frame of type TypePoint.
func (b *Builder) Record(payload []byte) {
	b.cut()
	b.append(TypePoint, payload)
	b.heads, b.records = append(b.heads, nil), pack.AppendFrame(b.records, TypePoint, payload)
	b.frames = append(b.frames, nil)
}

// Len returns the size in bytes of the completed frames. The frame being filled adds at most
// FrameBytesMax, and so does each that is with the Compressors.
func (b *Builder) Len() int { return len(b.out) }

// Empty reports whether nothing was added since Reset.
func (b *Builder) Empty() bool {
	return len(b.out) == 0 && len(b.queued) == 0 && len(b.head.Slots) == 0
}

// FrameBytesMax is a bound on the size of one frame of blocks.
const FrameBytesMax = pack.FrameHeadBytes + encryptedHead + keys.Overhead + frameFixed + 3 + FrameSlotsMax*(10+4) + FrameBlocksMax*(blockHead+leaf.BlockSize)

// cut completes all frames.
func (b *Builder) cut() {
	b.collect(0)
	if len(b.head.Slots) == 0 {
		return
	}

	b.buf = b.head.append(b.buf[:0])
	at := len(b.buf)
	b.heads = append(b.heads, slices.Clone(b.buf))

	typ, packed := uint8(TypeZstd), false
	switch {
	case len(b.data) == 0:
	case b.Cold:
		b.buf, packed = compressCold(b.buf, b.data)
	case b.Hurry:
		typ = TypeLoose
		b.buf, packed = compressLoosely(b.buf, b.data)
		b.saved += len(b.data) - (len(b.buf) - at)
	default:
		b.buf, packed = compress(b.buf, b.data)
	}

	if !packed {
		typ = TypeRaw
		b.buf = append(b.buf[:at], b.data...)
	}

	b.append(typ, b.buf)
	var f *Frame
	if !b.Bulk {
		f = &Frame{Head: b.head, Data: slices.Clone(b.data)}
		b.head.Slots, b.head.Blocks = nil, nil
	}

	b.frames = append(b.frames, f)
	b.head.Deltas = nil
	b.head.Slots, b.head.Blocks, b.data = b.head.Slots[:0], b.head.Blocks[:0], b.data[:0]
}

func (b *Builder) append(typ uint8, payload []byte) {
	at := len(b.out)
	if b.Encrypter != nil && b.Bound != nil {
		b.out = encryptBound(b.Encrypter, b.out, -pack.HeaderBytes, typ, *b.Bound, payload, b.encrypted)
		b.refs = append(b.refs, Ref{At: uint32(at), Len: uint32(len(b.out) - at)})
		return
	}

	if b.Encrypter != nil {
		b.encrypted = b.Encrypter.Encrypt(append(b.encrypted[:0], typ), payload, encryptedWith(typ))
		typ, payload = TypeEncrypted, b.encrypted
	}

	b.out = pack.AppendFrame(b.out, typ, payload)
	b.refs = append(b.refs, Ref{At: uint32(at), Len: uint32(len(b.out) - at)})
}

// Reset discards everything that was added.
func (b *Builder) Reset() {
	b.queued = nil
	b.head.Deltas = nil
	clear(b.frames)
	b.heads, b.records = b.heads[:0], nil
	b.out, b.frames, b.refs = b.out[:0], b.frames[:0], b.refs[:0]
	b.head.Slots, b.head.Blocks, b.data, b.saved = nil, nil, b.data[:0], 0
}

// DataBlocks returns the number of data blocks in s.
func (s SlotChange) DataBlocks() int { return bits.OnesCount16(s.Data) }
