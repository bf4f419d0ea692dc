package diskimage

import (
	"errors"
	"fmt"
	"io"
	"math/bits"

	"github.com/weirstor/weir/target/crc32c"
)

// GUIDs of regions and of items of metadata, as a VHDX stores them (MS-VHDX, sections 2.2.3.2 and
// 2.6.2).
const (
	regionBlocks   = "\x66\x77\xc2\x2d\x23\xf6\x00\x42\x9d\x64\x11\x5e\x9b\xfd\x4a\x08"
	regionMetadata = "\x06\xa2\x7c\x8b\x90\x47\x9a\x4b\xb8\xfe\x57\x5f\x05\x0f\x88\x6e"
	itemParameters = "\x37\x67\xa1\xca\x36\xfa\x43\x4d\xb3\xb6\x33\xf0\xaa\x44\xe7\x6b"
	itemSize       = "\x24\x42\xa5\x2f\x1b\xcd\x76\x48\xb2\x11\x5d\xbe\xd8\x3b\xf4\xb8"
	itemID         = "\xab\x12\xca\xbe\xe6\xb2\x23\x45\x93\xef\xc3\x09\xe0\x00\xc7\x46"
	itemLogical    = "\x1d\xbf\x41\x81\x6f\xa9\x09\x47\xba\x47\xf2\x33\xa8\xfa\xab\x5f"
	itemPhysical   = "\xc7\x48\xa3\xcd\x5d\x44\x71\x44\x9c\xc9\xe9\x88\x52\x51\xc5\x56"
)

const (
	vhdxTable      = 64 << 10 // size of the region and metadata tables, and distance between the headers
	vhdxEntriesMax = 2047
	vhdxSizeMax    = 64 << 40
	vhdxHasParent  = 0x2
	vhdxFlagsKnown = 0x1 | vhdxHasParent // 0x1 is LeaveBlocksAllocated
)

// VHDX is a Hyper-V disk image. It is parsed here because QEMU cannot read images with 4096-byte
// sectors and does not explain why it rejects a checkpoint.
type VHDX struct {
	Size, Block int64 // disk size and allocation block size, in bytes
	Sector      int   // logical sector size in bytes

	blocks *io.SectionReader // the block allocation table
}

var errVHDX = errors.New("the VHDX is damaged or truncated")

// ReadVHDX reads the metadata of a VHDX. It returns ErrCheckpoint, ErrUnknown or ErrLog for an
// image that cannot be used.
func ReadVHDX(r io.ReaderAt) (*VHDX, error) {
	if err := vhdxClosed(r); err != nil {
		return nil, err
	}

	table := vhdxPart(r, 3*vhdxTable, vhdxTable, "regi")
	if table == nil {
		return nil, errVHDX
	}

	v := &VHDX{}
	for i := range min(le.Uint32(table[8:]), vhdxEntriesMax) {
		e := table[16+32*i:]
		region := io.NewSectionReader(r, int64(le.Uint64(e[16:])%(1<<62)), int64(le.Uint32(e[24:])))
		switch id := string(e[:16]); {
		case id == regionBlocks:
			v.blocks = region
		case id == regionMetadata:
			if err := v.metadata(region); err != nil {
				return nil, err
			}
		case le.Uint32(e[28:])&1 != 0: // required
			return nil, fmt.Errorf("its region %x is %w", id, ErrUnknown)
		}
	}

	if v.blocks == nil || v.Size <= 0 || v.Size > vhdxSizeMax || v.Sector != 512 && v.Sector != 4096 ||
		v.Block < 1<<20 || v.Block > 256<<20 || bits.OnesCount64(uint64(v.Block)) != 1 {
		return nil, errVHDX
	}

	return v, nil
}

// vhdxPart reads a structure that starts with a signature and a checksum. It returns nil if the
// structure is truncated or corrupt.
func vhdxPart(r io.ReaderAt, off, n int64, signature string) []byte {
	b := make([]byte, n)
	if _, err := r.ReadAt(b, off); err != nil || string(b[:4]) != signature {
		return nil
	}
	sum := le.Uint32(b[4:])
	clear(b[4:8])
	if crc32c.Sum(b) != sum {
		return nil
	}
	return b
}

// ErrLog means that a VHDX was not closed cleanly, so its log may hold updates that are missing
// from its tables.
var ErrLog = errors.New("it was not closed, and has a log to replay")

// vhdxClosed checks in the newer of the two headers that the image was closed cleanly (section
// 2.2.2).
func vhdxClosed(r io.ReaderAt) error {
	h := vhdxPart(r, vhdxTable, 4096, "head")
	if other := vhdxPart(r, 2*vhdxTable, 4096, "head"); h == nil || other != nil && le.Uint64(other[8:]) > le.Uint64(h[8:]) {
		h = other
	}

	switch {
	case h == nil:
		return errVHDX
	case le.Uint16(h[66:]) != 1:
		return fmt.Errorf("its version %d is %w", le.Uint16(h[66:]), ErrUnknown)
	case [16]byte(h[48:]) != [16]byte{}:
		return ErrLog
	}

	return nil
}

func (v *VHDX) metadata(region io.ReaderAt) error {
	table := make([]byte, vhdxTable)
	if _, err := region.ReadAt(table, 0); err != nil || string(table[:8]) != "metadata" {
		return errVHDX
	}

	var unknown error
	for i := range min(int(le.Uint16(table[10:])), vhdxEntriesMax) {
		e, item := table[32+32*i:], make([]byte, 8)
		if _, err := region.ReadAt(item[:min(8, le.Uint32(e[20:]))], int64(le.Uint32(e[16:]))); err != nil {
			return errVHDX
		}

		switch id := string(e[:16]); id {
		case itemParameters:
			if le.Uint32(item[4:])&vhdxHasParent != 0 {
				return ErrCheckpoint
			}
			v.Block = int64(le.Uint32(item))
			unknown = errors.Join(unknown, checkFlags(le.Uint32(item[4:]), vhdxFlagsKnown))
		case itemSize:
			v.Size = int64(le.Uint64(item))
		case itemLogical:
			v.Sector = int(le.Uint32(item))
		case itemID, itemPhysical:
		default:
			if le.Uint32(e[24:])&4 != 0 { // required
				unknown = fmt.Errorf("its metadata %x is %w", id, ErrUnknown)
			}
		}
	}

	return unknown
}

// Offset maps the disk offset off to a file offset. The rest of the block follows contiguously. It
// returns 0 if the block reads as zeroes (section 2.5).
func (v *VHDX) Offset(off int64) (int64, error) {
	const unmapped, present = 3, 6 // states up to unmapped read as zeroes
	block := off / v.Block
	perBitmap := int64(v.Sector) << 23 / v.Block // a sector bitmap entry follows after this many block entries
	var e [8]byte
	if _, err := v.blocks.ReadAt(e[:], 8*(block+block/perBitmap)); err != nil {
		return 0, fmt.Errorf("%w: entry of block %d: %w", errVHDX, block, err)
	}

	state, at := le.Uint64(e[:])%(1<<20), int64(le.Uint64(e[:])>>20<<20)
	switch {
	case state <= unmapped:
		return 0, nil
	case state != present:
		return 0, fmt.Errorf("state %#x of block %d is %w", state, block, ErrUnknown)
	case at <= 0 || at > 2*vhdxSizeMax:
		return 0, fmt.Errorf("%w: block %d lies at %d", errVHDX, block, at)
	}

	return at + off%v.Block, nil
}
