package main

import "encoding/binary"

const (
	blockBytes = 4096
	slotBytes  = 64 << 10
	slotBlocks = slotBytes / blockBytes
)

// slot is the expected content of 64 KiB of the device: for each block, the number of the last
// write, or 0 for zeroes.
type slot struct {
	index int64
	stamp [slotBlocks]uint64
}

// fillBlock fills p with the content that write number stamp puts at offset off. Number 0 means
// zeroes.
func fillBlock(p []byte, off int64, stamp uint64) {
	if stamp == 0 {
		clear(p)
		return
	}
	word := stamp*0x9e3779b97f4a7c15 ^ uint64(off)
	for i := 0; i < len(p); i += 8 {
		binary.LittleEndian.PutUint64(p[i:], word+uint64(i))
	}
}

// holds reports whether p is the content that fillBlock produces for off and stamp.
func holds(p []byte, off int64, stamp uint64) bool {
	word, step := stamp*0x9e3779b97f4a7c15^uint64(off), uint64(1)
	if stamp == 0 {
		word, step = 0, 0
	}
	for i := 0; i < len(p); i += 8 {
		if binary.LittleEndian.Uint64(p[i:]) != word+step*uint64(i) {
			return false
		}
	}
	return true
}

// set records that blocks [from, to) were last written by write number stamp.
func (s *slot) set(from, to int, stamp uint64) {
	for i := from; i < to; i++ {
		s.stamp[i] = stamp
	}
}

// off returns the byte offset of the slot's block i on the device.
func (s *slot) off(i int) int64 { return s.index*slotBytes + int64(i)*blockBytes }
