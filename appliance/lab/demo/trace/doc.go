// Package trace stores a sequence of writes to a block device in one small compressed file. The
// writes are grouped in steps: the content of a real file system image, followed by the changes
// from later work on it.
//
// A trace is one zstd stream with a 64 MiB window, so that a slightly changed block takes little
// space. It contains:
//
//	magic    8 bytes "weirtrc1"
//	size     8 bytes, little-endian: size of the device in bytes
//	records  until the end, each:
//	  kind   1 byte: 'S' starts a step, 'W' is a write
//	  off    8 bytes, little-endian: offset on the device; 0 for a step
//	  len    4 bytes, little-endian: length of data, at most 1 MiB
//	  data   the written bytes, or the name of the step
package trace
