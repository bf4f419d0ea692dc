package codec

import (
	"github.com/weirstor/weir/intercept/leaf"
)

// FrameType is the newest type of pack frame that this package writes. Any change to the format
// needs a new number. All types from oldestFrameType on can be read.
const FrameType = 7

// approximateFrameType is the first frame type that supports approximate copies.
const approximateFrameType = 7

// sliceFrameType is the first frame type that supports slices of deflate streams.
const sliceFrameType = 6

// shortFrameType is the first frame type that may appear in a short pack.
const shortFrameType = 5

// extInodeFrameType is the first frame type that supports ext4 inodes.
const extInodeFrameType = 5

// inodeFrameType is the first frame type that supports XFS inodes.
const inodeFrameType = 4

// oldestFrameType supports only uncompressed and zstd columns.
const oldestFrameType = 1

// splitFrameType is the first frame type that supports split columns.
const splitFrameType = 3

// Limits of the format, from docs/dev/formats/pack.md. They bound the memory that a decoder
// allocates and keeps.
const (
	MaxColumnBytes  = 16 << 20 // all columns of a frame together, decompressed
	MaxSegmentBytes = 1 << 20  // leaf blocks that the data chunks of a segment touch
	MaxSegmentZero  = 64 << 20 // leaf blocks that the zero chunks of a segment touch
	MaxRepeat       = 16 << 20 // how far back a copy can reach in the results stream
	MaxVolumes      = 1 << 16  // volumes that one epoch names
	MaxInnerBytes   = 4 << 20  // uncompressed size of a deflate stream
	MaxInnerRatio   = 64       // compression ratio of a deflate stream
	MaxOffset       = 1 << 56  // end of the last chunk of any volume
	digestBytes     = 8
)

const blockSize = leaf.BlockSize

// The columns of a frame, in order.
const (
	colSegments = iota // per segment: volume and pass, tokens, digest of the base, digest of the result
	colControl         // per token: op, column of its literal, class of the chunk that it begins
	colGaps            // per chunk: bytes since the end of the chunk before it
	colLiterals        // per token: length of its literal
	colCopies          // per token with a copy: length of the copy
	colSources         // per copy from a new origin: displacement or volume and address
	colNotices         // per notice of unchanged content: volume, offset, length, blocks
	colData            // the literals that are worth compressing
	colRaw             // the incompressible literals
	numColumns
)

// How a column is stored.
const (
	storeRaw   = 0
	storeZstd  = 1 // a zstd frame without its magic number
	storeS2    = 2 // an S2 block; from frame type 2 on
	storeSplit = 3 // an S2 block split into streams; from frame type 3 on

	storeBits = 2 // bits of a column header that hold the method; 1 in frame type 1
)

// Ops select the copy that follows a token's literal. They occupy bits 0 to 3 of the control byte.
const (
	opNone    = 0 // no copy
	opSelf    = 1 // old content of the same address
	opLast    = 2 // from the most recent origin
	opLast2   = 3 // from the second most recent origin
	opLast3   = 4
	opNear    = 5  // new displacement in bytes, relative to the last one
	opPage    = 6  // new displacement in leaf blocks, relative to the last one
	opOther   = 7  // from another volume, given by number and displacement
	opZero    = 8  // zeroes
	opResults = 9  // from the results stream
	opInner   = 10 // the output of the following inner tokens, deflated or otherwise transformed
	numOps    = 11
)

// The rest of the control byte.
const (
	opMask     = 15
	flagRaw    = 1 << 4 // the literal is in colRaw
	classShift = 5      // class of the chunk that begins here
	classInner = 6      // the token is an inner token
	classSame  = 7      // no chunk begins here
)

// The passes of an epoch. All chunks of passMeta precede all chunks of passData.
const (
	passMeta = 0
	passData = 1
	numPass  = 2
)

// Kinds of opInner. For a deflate stream the kind is the compression level, plus innerZlib if the
// deflate data has a zlib header and trailer (RFC 1950).
const (
	innerLevels = 9
	innerZlib   = 16
	innerInodes = 32 // XFS inodes; from frame type 4 on

	innerExtInodes   = 33 // ext4 inodes; from frame type 5 on
	innerSlice       = 34 // a slice of a deflate stream, from frame type 6 on
	innerApproximate = 35 // approximate copies with corrections; from frame type 7 on
)

// origin is the source of a displaced copy. The source address, in the old content of the volume,
// is the target address plus disp. If volume is resultsVolume, both addresses are positions in the
// results stream.
type origin struct {
	volume int // number in the epoch's volume table, or resultsVolume
	disp   int64
}

// resultsVolume is the value of origin.volume that denotes the results stream.
const resultsVolume = -1

// recent holds the last three origins, newest first. It is reset for each frame.
type recent [3]origin

// use moves entry i to the front.
func (r *recent) use(i int) {
	p := r[i]
	copy(r[1:i+1], r[:i])
	r[0] = p
}

// push inserts p at the front and drops the oldest entry.
func (r *recent) push(p origin) {
	r[2], r[1], r[0] = r[1], r[0], p
}

func zigzag(v int64) uint64   { return uint64(v)<<1 ^ uint64(v>>63) }
func unzigzag(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }

func blockFloor(off int64) int64 { return off &^ (blockSize - 1) }
func blockCeil(off int64) int64  { return (off + blockSize - 1) &^ (blockSize - 1) }
