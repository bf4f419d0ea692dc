package store

import (
	"golang.org/x/sys/unix"
)

// DiskSpace is the size of the file system under a folder and what is free on it, in bytes; zeroes when it can not be asked.
func DiskSpace(dir string) (size, free uint64) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0
	}
	return st.Blocks * uint64(st.Bsize), st.Bavail * uint64(st.Bsize)
}

// What is kept back of a disk, and how large a segment of Raft's log is, of which one and an eighth more is kept back.
const (
	reserveDivisor  = 8 // of the file system is the reserve at most
	segmentDivisor  = 8 // of the reserve
	segmentBytesMin = 1 << 20
	segmentBytesMax = 16 << 20
)

// reserveOf is how much of a file system of that size is left free when so much is wanted: no more than a fraction of it, so that a
// small disk has room for what it is there for. 0: the size is not known.
func reserveOf(want int64, size uint64) int64 {
	if size == 0 {
		return want
	}
	return min(want, int64(size/reserveDivisor))
}

// Reserve is what a node with Options.ReserveBytes leaves free of the file system of dir.
func Reserve(dir string, reserveBytes int64) int64 {
	size, _ := DiskSpace(dir)
	return reserveOf(reserveBytes, size)
}

// SegmentBytes is the size of the segments of Raft's log beside a reserve, bytes.
func SegmentBytes(reserve int64) int {
	if reserve <= 0 {
		return segmentBytesMax
	}
	return int(min(max(reserve/segmentDivisor, segmentBytesMin), segmentBytesMax))
}
