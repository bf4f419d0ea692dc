package codec

import (
	"encoding/binary"
	"math/bits"
)

// Other metadata in the log of XFS (struct xfs_buf_log_format): the sectors that it is of, a map of the pieces that changed, and
// after an operation's header each run of these.
const (
	pieceBytes  = 128
	pieceItem   = 0x123c // its first two bytes
	pieceMap    = 20     // where the map begins
	pieceWords  = 32     // that a map has at most
	sectorBytes = 512

	superblocksRead = 64 // of the superblocks on a volume
)

// logRun is n pieces in a row, from piece first of the file system on, that lie in the log at addr.
type logRun struct {
	first uint64
	n     int
	at    int64
}

// addRun makes pieces of log l known, unless there is no room.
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

// address is where piece p was last, in the log or in its location; false if that is not known.
func (l *inodeLog) address(p uint64) (int64, bool) {
	if at, ok := l.pieces[p]; ok {
		return at, true
	}
	return l.base + int64(p)*pieceBytes, l.base >= 0
}

// eachRun calls f with the runs that content of a log at addr contains whole.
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

// eachRunOf calls f with the runs of pieces that a map names, at most runs, until it returns false.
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

// logRun adds what is known of the pieces x of w to what covers the chunk.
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

// superblocks finds where file systems with a log begin.
type superblocks struct {
	left int
	logs map[int64]int64 // by address of a log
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

// of is where the file system whose log is at addr begins, -1 if that is not known.
func (s *superblocks) of(addr int64) int64 {
	if at, ok := s.logs[addr]; ok {
		return at
	}
	return -1
}
