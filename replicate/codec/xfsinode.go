package codec

import (
	"encoding/binary"

	"github.com/weirstor/weir/target/crc32c"
)

// Inodes of XFS, version 3, 512 bytes (struct xfs_dinode). The log contains the same core with its numbers in the order of the
// machine that wrote it (struct xfs_log_dinode), little-endian here, and without checksum.
const (
	inodeBytes  = 512
	inodeCore   = 176
	inodeCRC    = 100 // CRC-32C of the inode with zeroes here, little-endian
	inodeChange = 104 // counts changes
	inodeFlags2 = 120
	inodeNumber = 152

	inodeBigTime = 1 << 3 // of the flags: times are one number instead of two
)

// inodeTimes are where times stand.
var inodeTimes = [...]int{32, 40, 48, 144}

// inodeFields are the other numbers of a core: where they stand, and how long they are.
var inodeFields = [...]struct{ at, n int }{
	{0, 2}, {2, 2}, {8, 4}, {12, 4}, {16, 4}, {20, 2}, {22, 2}, {24, 8}, {56, 8}, {64, 8}, {72, 4}, {76, 4}, {80, 2}, {84, 4},
	{88, 2}, {90, 2}, {92, 4}, {96, 4}, {inodeChange, 8}, {112, 8}, {inodeFlags2, 8}, {128, 4}, {inodeNumber, 8},
}

// reverse turns the n bytes at p round.
func reverse(b []byte, at, n int) {
	for i, k := at, at+n-1; i < k; i, k = i+1, k-1 {
		b[i], b[k] = b[k], b[i]
	}
}

// turnCore changes the order of the bytes of all numbers of a core; bigTime says what its times are.
func turnCore(b []byte, bigTime bool) {
	for _, f := range inodeFields {
		reverse(b, f.at, f.n)
	}
	for _, at := range inodeTimes {
		if bigTime {
			reverse(b, at, 8)
		} else {
			reverse(b, at, 4)
			reverse(b, at+4, 4)
		}
	}
}

// inodesOf makes the inodes b, a multiple of inodeBytes, of what they travel as: cores as the log has them, no checksums.
func inodesOf(b []byte) {
	for ; len(b) >= inodeBytes; b = b[inodeBytes:] {
		turnCore(b, binary.LittleEndian.Uint64(b[inodeFlags2:])&inodeBigTime != 0)
		seal(b[:inodeBytes])
	}
}

// seal writes the checksum of an inode.
func seal(b []byte) {
	clear(b[inodeCRC : inodeCRC+4])
	binary.LittleEndian.PutUint32(b[inodeCRC:], crc32c.Sum(b))
}

// logged is the other way: what the inode b travels as. It returns false if b is no inode whose checksum is right.
func logged(dst, b []byte) bool {
	if !isInode(b) {
		return false
	}
	copy(dst, b[:inodeBytes])
	seal(dst)
	if [4]byte(dst[inodeCRC:]) != [4]byte(b[inodeCRC:]) {
		return false
	}
	clear(dst[inodeCRC : inodeCRC+4])
	turnCore(dst, binary.BigEndian.Uint64(b[inodeFlags2:])&inodeBigTime != 0)
	return true
}

// isInode reports whether b begins like an inode.
func isInode(b []byte) bool {
	return len(b) >= inodeBytes && b[0] == 'I' && b[1] == 'N' && b[4] == 3
}
