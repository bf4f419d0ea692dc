package storepack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target/errkind"
)

// Constants of the frame format. See docs/dev/formats/store.md.
const (
	SlotBlocks     = pack.SlotBlocks             // blocks per slot
	SlotBytes      = SlotBlocks * leaf.BlockSize // 64 KiB of a volume, aligned
	FrameBlocksMax = 16                          // maximum data blocks per frame
	FrameSlotsMax  = 4096                        // maximum slots per frame
	frameVersion   = 1
	frameFixed     = 13 // version, volume, point
	blockHead      = 9  // class, leaf
	encryptedHead  = 1  // type of the encrypted frame
)

// Types of frames.
const (
	TypeRaw       = pack.BulkRaw  // uncompressed blocks
	TypeZstd      = pack.BulkZstd // blocks compressed together
	TypePoint     = 3             // record of a point whose blocks are all durable; index.Point
	TypeEncrypted = 4             // one of the others, encrypted by package keys
	TypeLoose     = pack.BulkS2   // blocks compressed together with the fast codec; never in an object
)

// ErrFrame means that a frame is damaged. For a newer format the decoder returns errkind.Version
// instead.
var ErrFrame = errors.New("store frame is damaged")

func unsupported(format string, args ...any) error {
	return errkind.Version.Errorf("store frame is of an unsupported version: %s", fmt.Sprintf(format, args...))
}

// encryptedWith returns the associated data that is authenticated with an encrypted frame.
func encryptedWith(typ uint8) []byte { return append([]byte("store frame "), typ) }

// decrypt returns the type and payload of a frame, decrypting it if necessary. It returns
// keys.ErrKey if the key is unavailable.
func decrypt(ring *keys.Ring, typ uint8, payload []byte) (uint8, []byte, error) {
	if typ != TypeEncrypted {
		return typ, payload, nil
	}
	if len(payload) < encryptedHead {
		return 0, nil, fmt.Errorf("%w: encrypted frame of %d bytes", ErrFrame, len(payload))
	}
	typ = payload[0]
	plain, err := ring.Open(payload[encryptedHead:], encryptedWith(typ))
	return typ, plain, err
}

// SlotChange lists the blocks of a slot that a frame changes. Bit i stands for block i of the slot.
type SlotChange struct {
	Slot uint64
	Data uint16 // blocks whose content is in the frame, in order
	Zero uint16 // blocks that became zero
}

// Head is the header of a frame, which describes its blocks.
type Head struct {
	Volume uint32 // number of the volume in this node's index
	Point  uint64 // number of the point in its group
	Slots  []SlotChange
	Blocks []BlockHead // one for each data bit of Slots, in order
	Deltas []DeltaHead // empty, or one for each of Blocks
}

// BlockHead describes one block of a frame.
type BlockHead struct {
	Class classify.Class
	Leaf  leaf.Leaf
}

func (h *Head) append(b []byte) []byte {
	version := byte(frameVersion)
	if h.HasDeltas() {
		version = frameVersionDeltas
	}

	b = append(b, version)
	b = binary.LittleEndian.AppendUint32(b, h.Volume)
	b = binary.LittleEndian.AppendUint64(b, h.Point)
	b = binary.AppendUvarint(b, uint64(len(h.Slots)))
	last := uint64(0)
	for _, s := range h.Slots {
		b = binary.AppendUvarint(b, s.Slot-last)
		b = binary.LittleEndian.AppendUint16(b, s.Data)
		b = binary.LittleEndian.AppendUint16(b, s.Zero)
		last = s.Slot
	}

	for _, k := range h.Blocks {
		b = append(b, byte(k.Class))
		b = binary.LittleEndian.AppendUint64(b, uint64(k.Leaf))
	}

	return h.appendDeltas(b)
}

// errDeltas refuses deltas anywhere but in the packs that this node has written.
var errDeltas = fmt.Errorf("%w: it has deltas in place of whole blocks", ErrFrame)

// parse is like parseLocal, but refuses deltas.
func (h *Head) parse(b []byte) ([]byte, error) {
	rest, err := h.parseLocal(b)
	if err == nil && h.HasDeltas() {
		return nil, errDeltas
	}
	return rest, err
}

// parseLocal decodes a Head from b and returns the rest of b. It reuses the memory of Slots and
// Blocks.
func (h *Head) parseLocal(b []byte) ([]byte, error) {
	if len(b) < frameFixed {
		return nil, fmt.Errorf("%w: head of %d bytes, want %d", ErrFrame, len(b), frameFixed)
	}

	version := b[0]
	if version != frameVersion && version != frameVersionDeltas {
		return nil, unsupported("%d, this build reads %d and %d", version, frameVersion, frameVersionDeltas)
	}

	h.Deltas = nil
	h.Volume = binary.LittleEndian.Uint32(b[1:])
	h.Point = binary.LittleEndian.Uint64(b[5:])

	b = b[frameFixed:]
	n, k := binary.Uvarint(b)
	if k <= 0 || n == 0 || n > FrameSlotsMax {
		return nil, fmt.Errorf("%w: %d slots, at most %d", ErrFrame, n, FrameSlotsMax)
	}

	b, err := h.parseSlots(b[k:], int(n))
	if err != nil {
		return nil, err
	}

	b, err = h.parseBlocks(b)
	if err != nil || version == frameVersion {
		return b, err
	}
	return h.parseDeltas(b)
}

func (h *Head) parseSlots(b []byte, n int) ([]byte, error) {
	h.Slots = h.Slots[:0]

	last := uint64(0)
	for i := range n {
		delta, k := binary.Uvarint(b)
		if k <= 0 || len(b) < k+4 {
			return nil, fmt.Errorf("%w: slot %d of %d is truncated", ErrFrame, i, n)
		}

		s := SlotChange{
			Slot: last + delta,
			Data: binary.LittleEndian.Uint16(b[k:]),
			Zero: binary.LittleEndian.Uint16(b[k+2:]),
		}

		if (i > 0 && s.Slot <= last) || s.Data&s.Zero != 0 || s.Data|s.Zero == 0 {
			return nil, fmt.Errorf("%w: slot %d after %d with data %04x, zero %04x", ErrFrame, s.Slot, last, s.Data, s.Zero)
		}

		last = s.Slot
		h.Slots = append(h.Slots, s)
		b = b[k+4:]
	}

	return b, nil
}

func (h *Head) parseBlocks(b []byte) ([]byte, error) {
	n := 0
	for _, s := range h.Slots {
		n += bits.OnesCount16(s.Data)
	}

	if n > FrameBlocksMax || len(b) < n*blockHead {
		return nil, fmt.Errorf("%w: %d blocks, at most %d, heads of %d bytes", ErrFrame, n, FrameBlocksMax, len(b))
	}

	h.Blocks = h.Blocks[:0]

	for range n {
		k := BlockHead{Class: classify.Class(b[0]), Leaf: leaf.Leaf(binary.LittleEndian.Uint64(b[1:]))}
		if k.Class >= classify.NumClasses {
			return nil, fmt.Errorf("%w: class %d", ErrFrame, b[0])
		}
		h.Blocks = append(h.Blocks, k)
		b = b[blockHead:]
	}

	return b, nil
}

// Frame is a decoded frame. It is immutable once decoded and may be shared.
type Frame struct {
	Head
	Data []byte // a delta or leaf.BlockSize bytes for each of Blocks; a volume's short last block is padded with zeroes
}

// Block returns block i of the frame or its delta, not to be changed.
func (f *Frame) Block(i int) []byte { return f.Data[f.offset(i):f.offset(i+1)] }

// DecodeFrame decodes the payload of a frame of type typ. The result does not alias payload. It
// allocates at most 64 KiB for content, even if the payload is corrupt.
func DecodeFrame(typ uint8, payload []byte) (*Frame, error) {
	f := &Frame{}
	body, err := f.parseLocal(payload)
	if err != nil {
		return nil, err
	}
	f.Data = make([]byte, f.offset(len(f.Blocks)))
	if err := expand(f.Data, typ, body); err != nil {
		return nil, err
	}
	return f, nil
}

// ParseHead decodes only the Head of a frame that holds blocks.
func ParseHead(payload []byte) (Head, error) {
	var h Head
	_, err := h.parseLocal(payload)
	return h, err
}
