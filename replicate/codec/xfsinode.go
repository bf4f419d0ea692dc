package codec

import (
	"encoding/binary"

	"github.com/weirstor/weir/target/crc32c"
)

// Layout of a 512-byte, version 3 XFS inode (struct xfs_dinode). The log holds the same core
// without the checksum, in the byte order of the machine that wrote it (struct xfs_log_dinode).
// This code assumes little-endian.
const (
	inodeBytes  = 512
	inodeCore   = 176
	inodeCRC    = 100 // little-endian CRC-32C of the inode, computed with this field zeroed
	inodeChange = 104 // change counter
	inodeFlags2 = 120
	inodeNumber = 152

	inodeBigTime = 1 << 3 // flag: each timestamp is one 64-bit number instead of two 32-bit numbers
)

// inodeTimes lists the offsets of the timestamps.
var inodeTimes = [...]int{32, 40, 48, 144}

// inodeFields lists the offset and length of the other integer fields of a core.
var inodeFields = [...]struct{ at, n int }{
	{0, 2}, {2, 2}, {8, 4}, {12, 4}, {16, 4}, {20, 2}, {22, 2}, {24, 8}, {56, 8}, {64, 8}, {72, 4}, {76, 4}, {80, 2}, {84, 4},
	{88, 2}, {90, 2}, {92, 4}, {96, 4}, {inodeChange, 8}, {112, 8}, {inodeFlags2, 8}, {128, 4}, {inodeNumber, 8},
}

// reverse reverses the n bytes of b at offset at.
func reverse(b []byte, at, n int) {
	for i, k := at, at+n-1; i < k; i, k = i+1, k-1 {
		b[i], b[k] = b[k], b[i]
	}
}

// swapCore swaps the byte order of all integer fields of a core. bigTime selects the timestamp
// format.
func swapCore(b []byte, bigTime bool) {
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

// inodesOf converts the inodes in b from their wire form, which is the log's byte order without
// checksums, to their on-disk form. len(b) must be a multiple of inodeBytes.
func inodesOf(b []byte) {
	for ; len(b) >= inodeBytes; b = b[inodeBytes:] {
		swapCore(b, binary.LittleEndian.Uint64(b[inodeFlags2:])&inodeBigTime != 0)
		seal(b[:inodeBytes])
	}
}

// seal writes the checksum of an inode.
func seal(b []byte) {
	clear(b[inodeCRC : inodeCRC+4])
	binary.LittleEndian.PutUint32(b[inodeCRC:], crc32c.Sum(b))
}

// logged writes the wire form of the inode b to dst; it is the inverse of inodesOf. It returns
// false unless b is an inode with a correct checksum.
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
	swapCore(dst, binary.BigEndian.Uint64(b[inodeFlags2:])&inodeBigTime != 0)
	return true
}

// isInode reports whether b begins like an inode.
func isInode(b []byte) bool {
	return len(b) >= inodeBytes && b[0] == 'I' && b[1] == 'N' && b[4] == 3
}
