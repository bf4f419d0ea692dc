package pack

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// A bulk pack carries whole slots of one volume as frames of the provider's store, so that a node
// can keep the file as it is. Package storepack reads these frames. See docs/dev/formats/pack.md,
// section 3.
const (
	SlotBlocks    = 16
	SlotBytes     = SlotBlocks * leaf.BlockSize // an aligned range of a volume
	BulkFramesMax = 512                         // limits the work of verifying one pack

	BulkHeadBytesMax = FrameHeadBytes + 18 + binary.MaxVarintLen64 + SlotBlocks*9 // of a frame, without its content
)

// The frame types of a bulk pack.
const (
	BulkRaw  = 1
	BulkZstd = 2
	BulkS2   = 7
)

// BulkVolume names the volume of a bulk pack, in the place where a node's own frames have the
// numbers of their volume and point. It also keeps the pack's ID from revealing that another group
// has the same content.
type BulkVolume [12]byte

// BulkVolumeOf returns the name of v in bulk packs.
func BulkVolumeOf(v ident.VolumeID) BulkVolume {
	sum := sha256.Sum256(v.UUID[:])
	return BulkVolume(sum[:])
}

// BeginBulkFrame appends the start of the frame for a slot. The caller then appends the content and
// calls EndFrame.
func BeginBulkFrame(b []byte, volume BulkVolume, slot uint64, leaves *[SlotBlocks]leaf.Leaf) []byte {
	const version, slots, allBlocks, noBlocks = 1, 1, 1<<SlotBlocks - 1, 0
	b = append(BeginFrame(b), version)
	b = append(b, volume[:]...)
	b = binary.AppendUvarint(append(b, slots), slot)
	b = binary.LittleEndian.AppendUint16(b, allBlocks)
	b = binary.LittleEndian.AppendUint16(b, noBlocks)
	for _, l := range leaves {
		b = binary.LittleEndian.AppendUint64(append(b, byte(classify.LargeData)), uint64(l))
	}
	return b
}

// IsBulk reports whether b begins with the header of a bulk pack.
func IsBulk(b []byte) bool {
	kind, err := readHeader(b)
	return err == nil && kind == Bulk
}
