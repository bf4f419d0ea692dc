package approx

import (
	"bytes"
	"errors"

	"github.com/weirstor/weir/replicate/codec/arith"
)

// ErrCorrupt means that a stream is not the output of Append.
var ErrCorrupt = errors.New("corrections are damaged")

// Copy is a range of the content that was copied from old content. Only copies are corrected.
type Copy struct {
	At, N  int
	Source int64 // old address of the byte at At
}

const (
	wordBytes  = 4
	blockBytes = 256 // one bit says whether this many bytes of a copy have any correction
	recents    = 4   // number of recent differences that are candidates
	gapMax     = 255
	digitBits  = 14

	// The candidates for a difference, in the order in which they are offered. A difference that is
	// none of them is spelled out.
	byRelative = 0
	byAbsolute = 1
	byRecent   = 2
	spelled    = byRecent + recents

	numStates = 2 * numKnown * 2 * numKnown // see site.state
)

// Kinds of mixed decisions.
const (
	kindPlace     = 0
	kindCandidate = 1 // plus the number of the candidate
	kindLength    = kindCandidate + spelled
)

// Model writes and reads corrections. It learns from each stream, so a reader must see the same
// streams in the same order as the writer. The zero value is ready for use. A Model takes about 1.2
// MiB plus twice the longest content, and is not safe for concurrent use.
type Model struct {
	coder
	relative, absolute moves

	placeWeights     [numStates]weights
	candidateWeights [spelled]weights
	lengthWeights    weights
	blocks           [256]counter            // by the history of the block bits
	unlikely         [1 << 13]counter        // places for which no move suggests a difference
	digits           [1 << digitBits]counter // bits of spelled differences

	blockHistory uint8
	recent       [recents]uint32 // distinct differences, the newest first
	choices      uint32          // the candidates of the last corrections, four bits each
	gaps         uint32          // the distances between the last corrections, eight bits each
	last         int             // position of the last correction

	content, wanted []byte // with wordBytes of zeroes on both sides
}

// Append appends to dst the corrections that turn content into wanted. The two may differ only
// within copies, which must be sorted and must not overlap. address is the new address of the
// content.
func (m *Model) Append(dst, content, wanted []byte, address int64, copies []Copy) []byte {
	m.writing, m.out, m.wanted = true, arith.NewEncoder(dst), padded(m.wanted, wanted)
	m.run(content, address, copies)
	dst = m.out.Finish()
	m.out = arith.Encoder{}
	return dst
}

// Correct applies the output of Append to content. The other arguments must be those of Append. A
// damaged stream may yield arbitrary content without an error. The time is linear in the length of
// the content.
func (m *Model) Correct(content, stream []byte, address int64, copies []Copy) error {
	m.writing, m.in = false, arith.NewDecoder(stream)
	m.run(content, address, copies)
	copy(content, m.content[wordBytes:])
	left := m.in.Left()
	if m.in = (arith.Decoder{}); left > 0 {
		return ErrCorrupt
	}
	return nil
}

func padded(dst, b []byte) []byte {
	var zeroes [wordBytes]byte
	return append(append(append(dst[:0], zeroes[:]...), b...), zeroes[:]...)
}

// run codes the corrections of all copies.
func (m *Model) run(content []byte, address int64, copies []Copy) {
	m.content, m.last = padded(m.content, content), 0
	for _, c := range copies {
		m.relative.addRange(uint32(c.Source), c.N, uint32(address+int64(c.At)-c.Source))
	}

	at := 0
	for _, c := range copies {
		begin := c.At + wordBytes
		source, moved := uint32(c.Source)-uint32(begin), uint32(address+int64(c.At)-c.Source)
		for at = max(at, begin); at < begin+c.N; {
			end := min(at+blockBytes, begin+c.N)
			differs := m.plain(bitOf(m.writing && !bytes.Equal(m.content[at:end], m.wanted[at:end])), &m.blocks[m.blockHistory])
			if m.blockHistory = m.blockHistory<<1 | uint8(differs); differs == 0 {
				at = end
				continue
			}
			at = m.block(at, end, source, moved)
		}
	}
}
