package classify

// Tag is the write path's classification of a write, in one byte. Bits 0 to 2 hold the Class, bits 3 to 6 the Region, and
// bit 7 is set if the write is sequential. The zero Tag is ZeroBlock in an unknown region.
type Tag uint8

const (
	tagRegionShift = 3
	tagClassMask   = 1<<tagRegionShift - 1
	tagRegionMask  = 15
	tagSequential  = 1 << 7
)

// MakeTag combines a class, a region and the sequential flag into a Tag. c and r must be valid.
func MakeTag(c Class, r Region, sequential bool) Tag {
	t := Tag(c) | Tag(r)<<tagRegionShift
	if sequential {
		t |= tagSequential
	}
	return t
}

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

// Estimate returns the expected size on the wire, in bytes, of a write of n bytes with this Tag. It is a rule of thumb
// for reporting the backlog, and ranges from 0 for ZeroBlock to n/2 for LargeData.
func (t Tag) Estimate(n int64) int64 {
	switch t.Class() {
	case ZeroBlock:
		return 0
	case MetadataOnly:
		return n / 32
	case SmallData:
		return n / 8
	case MediumData:
		return n / 4
	}
	return n / 2
}

func (t Tag) String() string {
	s := t.Class().String() + "/" + t.Region().String()
	if t.Sequential() {
		s += "/seq"
	}
	return s
}
