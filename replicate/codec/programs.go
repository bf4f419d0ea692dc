package codec

import (
	"encoding/binary"
	"slices"

	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/replicate/codec/approx"
)

// Approximate copies take too long to try them on everything, and make logs and rewritten tables
// larger. They are used only near signs of a program.
const (
	addressBytes = 4       // a gap of up to this many bytes between two copies of one origin may be a changed address
	programGaps  = 16      // a rebuilt program has at least this many such gaps in a chunk
	programCalls = 16      // in machine code, at least one gap in this many follows a call or a jump
	programReach = 4 << 20 // bytes after a sign that still count as a program, for its data and its tables

	opcodeCall, opcodeJump = 0xe8, 0xe9 // x86, followed by a relative address
)

// programMagics begin ELF files, Windows executables and LLVM bitcode.
var programMagics = []string{"\x7fELF", "MZ\x90\x00", "BC\xc0\xde"}

// programDetector recognises rebuilt programs in the chunks of one job.
type programDetector struct {
	volume int
	until  int64 // offset in that volume up to which content counts as a program
}

// rebuilt reports whether the chunk [a, b) of w seems to be part of a program whose addresses have
// changed.
func (d *programDetector) rebuilt(w *window, a, b int, matches []match) bool {
	gaps, calls := addressGaps(w, matches)
	if calls >= max(programGaps, gaps/programCalls) || hasProgramMagic(w.new[blockFloor(int64(a)):b]) {
		d.volume, d.until = w.volume, w.off+int64(b)+programReach
	}
	return gaps >= programGaps && w.volume == d.volume && w.off+int64(a) < d.until
}

// hasProgramMagic reports whether a leaf block of b begins a program.
func hasProgramMagic(b []byte) bool {
	for at := 0; at+4 <= len(b); at += blockSize {
		if slices.Contains(programMagics, string(b[at:at+4])) {
			return true
		}
	}
	return false
}

// addressGaps counts the gaps between matches that may be changed addresses, and those of them that
// follow a call or a jump.
func addressGaps(w *window, matches []match) (gaps, calls int) {
	for i := 1; i < len(matches); i++ {
		a, b := &matches[i-1], &matches[i]
		at := a.at + a.n
		if b.at-at > addressBytes || a.op != b.op || a.op != opSelf && (!fromOld(*a) || a.from != b.from) {
			continue
		}
		gaps++
		if op := w.new[at-1]; (op == opcodeCall || op == opcodeJump) && at+addressBytes <= len(w.new) &&
			approx.IsAddress(binary.LittleEndian.Uint32(w.new[at:])) {
			calls++
		}
	}

	return gaps, calls
}

// copyEpochMin is the size of an epoch from which new programs are taken for part of a large copy.
const copyEpochMin = 48 << 20

// approximates reports whether the open chunk may use approximate copies. They cost about as much
// time as deflate streams, so they follow the model's answer for those, unless the link is the
// bottleneck.
//
// In a large copy to empty blocks, the link must also be slow. Approximate copies of zeroes and of
// related programs triple the processor time there and save a few percent, so a faster link would
// wait for them.
func (j *job) approximates(matches []match) bool {
	if j.enc.frameType < approximateFrameType {
		return false
	}

	wanted := j.answer == engine.SearchInner
	largeCopy := j.sensitivity == Balanced && j.written >= copyEpochMin && j.traits[engine.RunFresh] == 1
	if largeCopy && j.effort().Pressure > SlowLink {
		return wanted && slices.ContainsFunc(matches, fromOld)
	}
	return wanted || j.effort().linkBound()
}
