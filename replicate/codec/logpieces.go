package codec

import (
	"encoding/binary"
	"math/bits"
)

// Layout of other metadata in the XFS log (struct xfs_buf_log_format). An item names the sectors of
// a buffer and has a bitmap of the 128-byte pieces that changed. Each run of changed pieces
// follows, after an operation header.
const (
	pieceBytes  = 128
	pieceItem   = 0x123c // magic number in the item's first two bytes
	pieceMap    = 20     // offset of the bitmap
	pieceWords  = 32     // maximum number of 32-bit words in the bitmap
	sectorBytes = 512

	superblocksRead = 64 // maximum number of superblocks read per volume
)

// logRun is n consecutive pieces of the file system, starting with piece number first, that the log
// holds at address at.
type logRun struct {
	first uint64
	n     int
	at    int64
}

// addRun records the pieces of x in l, as far as the limits allow.
func (s *inodeLogs) addRun(l *inodeLog, x logRun) {
	for i := range x.n {
		p := x.first + uint64(i)
		_, ok := l.pieces[p]
		if !ok && (len(l.pieces) >= inodeLogMax || s.known >= inodeLogsMax) {
			continue
		}
		if l.pieces[p] = x.at + int64(i*pieceBytes); !ok {
			s.known++
		}
	}
}

// address returns the volume offset of the newest copy of piece p, in the log or at its home
// location. It returns false if that is unknown.
func (l *inodeLog) address(p uint64) (int64, bool) {
	if at, ok := l.pieces[p]; ok {
		return at, true
	}
	return l.base + int64(p)*pieceBytes, l.base >= 0
}

// eachRun calls f for each complete run of pieces in b, which is log content at address addr.
func eachRun(b []byte, addr int64, f func(logRun)) {
	for p := 0; p+pieceMap+4+opHeader <= len(b); p += 4 {
		if binary.LittleEndian.Uint16(b[p:]) != pieceItem {
			continue
		}

		runs := int(binary.LittleEndian.Uint16(b[p+2:])) - 1
		sectors, sector := binary.LittleEndian.Uint16(b[p+6:]), binary.LittleEndian.Uint64(b[p+8:])
		words := binary.LittleEndian.Uint32(b[p+16:])
		if runs <= 0 || sectors == 0 || sectors > 128 || sector > MaxOffset/sectorBytes || words == 0 || words > pieceWords {
			continue
		}

		at := p + pieceMap + 4*int(words)
		if at > len(b) {
			continue
		}

		eachRunOf(b[p+pieceMap:at], int(sectors), runs, func(first, n int) bool {
			at += opHeader
			if at+n*pieceBytes > len(b) || binary.BigEndian.Uint32(b[at-opHeader+4:]) != uint32(n*pieceBytes) {
				return false
			}
			f(logRun{sector*(sectorBytes/pieceBytes) + uint64(first), n, addr + int64(at)})
			at += n * pieceBytes
			return true
		})
	}
}

// eachRunOf calls f for up to runs runs of set bits in the bitmap words. It stops when f returns
// false.
func eachRunOf(words []byte, sectors, runs int, f func(first, n int) bool) {
	set := func(i int) bool { return i < 8*len(words) && words[i/8]>>(i%8)&1 != 0 }
	for i := 0; i < 8*len(words) && runs > 0; {
		if !set(i) {
			if rest := words[i/8] >> (i % 8); rest == 0 {
				i = i&^7 + 8
			} else {
				i += bits.TrailingZeros8(rest)
			}
			continue
		}

		first := i
		for set(i) {
			i++
		}

		if i > sectors*(sectorBytes/pieceBytes) || !f(first, i-first) {
			return
		}

		runs--
	}
}

// logRun adds to over the copies for the pieces x of w from their previous versions.
func (fm *fsMatcher) logRun(c *VolumeChange, w *window, l *inodeLog, x logRun, over *covering) {
	var source [pieceBytes]byte
	for i := range x.n {
		from := int(x.at) + i*pieceBytes
		addr, ok := l.address(x.first + uint64(i))
		if !ok || addr < 0 || addr > c.Size-pieceBytes || readView(c.Old, source[:], c.Volume, addr) != nil {
			continue
		}

		ms := runs(nil, w.new[from:from+pieceBytes], source[:], from, w.volume, addr-(w.off+int64(from)), itemRunMin)
		sum := 0
		for _, m := range ms {
			sum += m.n - tokenCost
		}

		if sum > pieceBytes/3 {
			over.add(from, from+pieceBytes, ms)
		}
	}
}

// superblocks finds the start of the XFS file system that a log belongs to.
type superblocks struct {
	left int
	logs map[int64]int64 // start of the file system, by address of its log
}

// look reads the superblock at addr.
func (s *superblocks) look(c *VolumeChange, addr int64) {
	var b [sectorBytes]byte
	if s.left--; s.left < 0 || readView(c.Old, b[:], c.Volume, addr) != nil || string(b[:4]) != "XFSB" {
		return
	}
	block, start, bitsOf := uint64(binary.BigEndian.Uint32(b[4:])), binary.BigEndian.Uint64(b[48:]), b[124]&63
	perGroup := uint64(binary.BigEndian.Uint32(b[84:]))
	log := (start>>bitsOf*perGroup + start&(1<<bitsOf-1)) * block
	if s.logs == nil {
		s.logs = map[int64]int64{}
	}
	s.logs[addr+int64(log&(MaxOffset-1))] = addr
}

// of returns the start of the file system whose log is at addr, or -1 if that is unknown.
func (s *superblocks) of(addr int64) int64 {
	if at, ok := s.logs[addr]; ok {
		return at
	}
	return -1
}
