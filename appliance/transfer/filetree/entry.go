package filetree

import (
	"time"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
)

// Type is the type of an entry. Its values are tar's type flags.
type Type byte

// The types of entries.
const (
	File        Type = '0'
	HardLink    Type = '1'
	Symlink     Type = '2'
	CharDevice  Type = '3'
	BlockDevice Type = '4'
	Dir         Type = '5'
	FIFO        Type = '6'

	paxHeader Type = 'x'
)

// Entry describes one file of an archive.
type Entry struct {
	Path         string // arbitrary bytes, without a trailing slash
	Type         Type
	Link         string // the target of a symbolic link, or the Path of the earlier entry that a hard link refers to
	Mode         uint32 // permissions with the setuid, setgid and sticky bits
	UID, GID     uint32
	Major, Minor uint32
	Modified     time.Time
	Accessed     time.Time
	Xattrs       []fs.Xattr
	Size         int64
	Data         []target.Range // the parts of a file that are not holes, in order

	skipList bool // the entry is not part of the tree, but lists the files that were left out
}

// SkipListName is the name of the entry that lists the files that were left out, one on each line.
const SkipListName = "weir-skipped-files.txt"

// dataBytes returns the number of bytes that follow the entry's header.
func (e *Entry) dataBytes() (n int64) {
	for _, r := range e.Data {
		n += r.Len
	}
	return n
}

// The layout of a ustar header (POSIX.1-2017, pax, "ustar Interchange Format").
const blockBytes = 512

type field struct{ off, n int }

var (
	fieldName     = field{0, 100}
	fieldMode     = field{100, 8}
	fieldUID      = field{108, 8}
	fieldGID      = field{116, 8}
	fieldSize     = field{124, 12}
	fieldModified = field{136, 12}
	fieldChecksum = field{148, 8}
	fieldType     = field{156, 1}
	fieldLink     = field{157, 100}
	fieldMagic    = field{257, 8}
	fieldMajor    = field{329, 8}
	fieldMinor    = field{337, 8}
)

const ustarMagic = "ustar\x0000"

type block [blockBytes]byte

func (b *block) at(f field) []byte { return b[f.off:][:f.n] }

// checksum adds the bytes of a header, counting those of its checksum field as spaces.
func (b *block) checksum() (sum int64) {
	for i, c := range b {
		if i >= fieldChecksum.off && i < fieldChecksum.off+fieldChecksum.n {
			c = ' '
		}
		sum += int64(c)
	}
	return sum
}

// padding returns the number of zeroes that fill up the last block of n bytes.
func padding(n int64) int64 { return -n & (blockBytes - 1) }

// Keywords of pax records. Holes use GNU tar's sparse format 1.0, in which the data begins with a
// map of its ranges.
const (
	keyXattr      = "SCHILY.xattr."
	keySparseName = "GNU.sparse.name"
	keySparseSize = "GNU.sparse.realsize"
	keyComment    = "comment"

	skipListComment = "Weir could not read the files that this file lists."
)
