package classify

import (
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
)

// mapReadBudget is the number of blocks that ReadMap may read in each file system to find
// directories, trees and extent trees. Structures that it does not reach are treated as data.
const mapReadBudget = 1 << 14

// ReadMap builds the Map of a volume of size bytes. Invalid structures only make the Map less
// detailed; an error means that a read of r failed. Reads, memory and time are bounded by the
// number of block groups that fit in size. ReadMap does not read journals.
func ReadMap(r View, size int64) (*Map, error) {
	m, _, err := readMap(r, size, false)
	return m, err
}

// ReadReplayed is like ReadMap, but overlays each file system with the content of its journal, as
// mounting it would. This requires reading every journal. It also returns the layout with those
// file systems.
func ReadReplayed(r View, size int64) (*Map, *layout.Layout, error) {
	return readMap(r, size, true)
}

func readMap(r View, size int64, replay bool) (*Map, *layout.Layout, error) {
	b := &builder{size: size}
	found, err := layout.Find(r, size, replay, b.add)
	if err != nil {
		return nil, nil, err
	}
	for _, s := range found.Systems {
		if err := s.Regions(fs.NewReadBudget(mapReadBudget), b.add); err != nil {
			return nil, nil, err
		}
	}
	return b.build(found.Name()), found, nil
}

// View is the content of a volume. A read beyond its size yields zeroes.
type View = fs.View

// Region is the kind of a range of a volume, as far as its file system is known. It fits in four
// bits.
type Region = fs.Region

// The kinds of Region. See fs.Region for their meaning.
const (
	Unknown        = fs.Unknown
	PartitionTable = fs.PartitionTable
	Superblock     = fs.Superblock
	GroupDesc      = fs.GroupDesc
	BlockBitmap    = fs.BlockBitmap
	InodeBitmap    = fs.InodeBitmap
	InodeTable     = fs.InodeTable
	Journal        = fs.Journal
	Directory      = fs.Directory
	Data           = fs.Data
	ExtentTree     = fs.ExtentTree
	NumRegions     = fs.NumRegions
)
