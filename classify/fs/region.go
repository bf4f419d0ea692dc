package fs

import "fmt"

// Region says what a file system or volume manager stores in a range of a volume. It fits in four
// bits.
type Region uint8

const (
	Unknown        Region = iota // nothing is known about the range
	PartitionTable               // MBR, GPT header or GPT entries
	Superblock                   // file-system superblock or boot sector, or a copy of it
	GroupDesc                    // ext4 group descriptors and the blocks reserved for more of them; XFS AG headers; RAID and LVM metadata
	BlockBitmap                  // free-block bitmaps, or XFS's free space and reference count trees
	InodeBitmap                  // free-inode bitmaps, or XFS's inode trees
	InodeTable                   // inodes; NTFS file records
	Journal
	Directory
	Data       // file content: any other range of a known file system
	ExtentTree // blocks that map a file's content
)

// NumRegions is the number of region kinds; every Region is below it.
const NumRegions = 11

var regionNames = [NumRegions]string{"unknown", "partition-table", "superblock", "group-descriptors", "block-bitmap",
	"inode-bitmap", "inode-table", "journal", "directory", "data", "extent-tree"}

func (r Region) String() string {
	if r < NumRegions {
		return regionNames[r]
	}
	return fmt.Sprintf("Region(%d)", uint8(r))
}

// IsMetadata reports whether the region holds structures of the file system rather than file
// content. A journal counts: it holds copies of metadata blocks.
func (r Region) IsMetadata() bool { return r != Unknown && r != Data && r < NumRegions }
