package poison

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// SectorBytes is the unit in which content is poisoned. Every volume's size is a multiple of it.
const SectorBytes = 512

// magic begins every poison sector.
const magic = "WEIRGONE"

// ErrLost is the cause of the *target.MediumError for a poison sector.
var ErrLost = errors.New("the content was lost on the gateway before it was replicated")

// sector returns the poison sector of a volume. It names the lineage, so that a host can store the
// image of another volume that has poison sectors.
func sector(v ident.VolumeID) []byte {
	s := make([]byte, SectorBytes)
	copy(s, fmt.Sprintf("%s %x: the content of this sector is lost\n", magic, v.Lineage()))
	return s
}

// Fill poisons p, which must consist of whole sectors of the volume v.
func Fill(v ident.VolumeID, p []byte) {
	for s := sector(v); len(p) > 0; {
		p = p[copy(p, s):]
	}
}

// BlockLeaf returns the leaf of a block of the volume v that is all poison.
func BlockLeaf(v ident.VolumeID, key leaf.Key) leaf.Leaf {
	block := make([]byte, leaf.BlockSize)
	Fill(v, block)
	return key.Of(block)
}

// Find returns the first run of poison sectors in p, which must begin at a sector boundary of the
// volume v. n is 0 if there is none.
func Find(v ident.VolumeID, p []byte) (at, n int) {
	var s []byte
	for ; at+SectorBytes <= len(p); at += SectorBytes {
		if string(p[at:at+len(magic)]) != magic {
			continue
		}
		if s == nil {
			s = sector(v)
		}

		for bytes.HasPrefix(p[at+n:], s) {
			n += SectorBytes
		}

		if n > 0 {
			return at, n
		}
	}

	return 0, 0
}

// Check returns a *target.MediumError for the first run of poison sectors in p, which is the
// content of the volume v at the sector boundary off.
func Check(v ident.VolumeID, p []byte, off int64) error {
	if at, n := Find(v, p); n > 0 {
		return &target.MediumError{Off: off + int64(at), Len: int64(n), Err: ErrLost}
	}
	return nil
}

// Read fills p with the content of the volume v at off, using read, and fails if a sector that p
// overlaps is poisoned.
func Read(v ident.VolumeID, read func(p []byte, off int64) error, p []byte, off int64) error {
	return InSectors(p, off, func(p []byte, off int64) error {
		if err := read(p, off); err != nil {
			return err
		}
		return Check(v, p, off)
	})
}

// InSectors fills p with the content at off by calling read for the whole sectors that p overlaps.
func InSectors(p []byte, off int64, read func(p []byte, off int64) error) error {
	if off < 0 || len(p) == 0 || off%SectorBytes == 0 && len(p)%SectorBytes == 0 {
		return read(p, off)
	}
	skip := int(off % SectorBytes)
	whole := make([]byte, (skip+len(p)+SectorBytes-1)/SectorBytes*SectorBytes)
	err := read(whole, off-int64(skip))
	if err == nil {
		copy(p, whole[skip:])
	}
	return err
}
