package classify

import "math"

// Tag is the write path's prediction for a write: its class and its expected size on the link. The
// zero Tag is ZeroBlock in an unknown region.
//
// The write log stores the low byte. Its bits 0 to 2 hold the Class, bits 3 to 6 the Region, and
// bit 7 is set if the write is sequential. The second byte holds the size, bit 16 marks a short
// write, and the remaining bits hold the shape.
type Tag uint32

const (
	tagRegionShift = 3
	tagClassMask   = 1<<tagRegionShift - 1
	tagRegionMask  = 15
	tagSequential  = 1 << 7
	tagSizeShift   = 8
	tagShort       = 1 << 16
	tagShapeShift  = 17
)

// The size is the bytes sent per byte written, as the upper bits of a float32 that count down from
// 1. That gives 16 steps for each halving.
const (
	sizeOne   = 0x3f800000
	sizeShift = 19
)

// MakeTag returns the Tag of a long write that is expected to be sent at its full size. c and r
// must be valid.
func MakeTag(c Class, r Region, sequential bool) Tag {
	t := Tag(c) | Tag(r)<<tagRegionShift
	if sequential {
		t |= tagSequential
	}
	return t
}

// sizeBits returns the bits of a Tag for a write of which the fraction ratio is sent.
func sizeBits(ratio float32) Tag {
	steps := (sizeOne - math.Float32bits(min(ratio, 1)) + 1<<(sizeShift-1)) >> sizeShift
	return Tag(min(steps, math.MaxUint8)) << tagSizeShift
}

func (t Tag) shape() shape { return shape(t >> tagShapeShift) }

// Class returns the estimated class of the write, or LargeData if the class bits are invalid.
func (t Tag) Class() Class {
	if c := Class(t & tagClassMask); c < NumClasses {
		return c
	}
	return LargeData
}

// Region returns the region that contains the first byte of the write.
func (t Tag) Region() Region {
	if r := Region(t >> tagRegionShift & tagRegionMask); r < NumRegions {
		return r
	}
	return Unknown
}

// Sequential reports whether the write began where the one before it ended.
func (t Tag) Sequential() bool { return t&tagSequential != 0 }

// Bulk reports whether the write is LargeData and long. Short writes of new content, such as the
// commits in a database's journal, are not bulk data.
func (t Tag) Bulk() bool { return t.Class() == LargeData && t&tagShort == 0 }

// Estimate returns the bytes that are expected on the link for n bytes of the write. It is at most
// n.
func (t Tag) Estimate(n int64) int64 {
	if t.Class() == ZeroBlock {
		return 0
	}
	ratio := math.Float32frombits(sizeOne - uint32(uint8(t>>tagSizeShift))<<sizeShift)
	return int64(float64(n)*float64(ratio) + 0.5)
}

func (t Tag) String() string {
	s := t.Class().String() + "/" + t.Region().String()
	if t.Sequential() {
		s += "/seq"
	}
	return s
}
