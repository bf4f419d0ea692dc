package approx

import (
	"encoding/binary"
	"math/bits"
)

// site describes the word at one position of a copy.
type site struct {
	word, before uint32 // the word, and the four bytes before it
	source       uint32 // old address of the word
	moved        uint32 // its new address minus its old one
	gap          uint32 // distance from the last correction
	candidates   [spelled]uint32
	state        uint32 // how well the first two candidates are known, and whether they are zero
}

// block codes the corrections that begin in [at, end), and returns the next position. source is the
// old address of position 0, and moved is the new address minus the old one.
func (m *Model) block(at, end int, source, moved uint32) int {
	for at < end {
		around := binary.LittleEndian.Uint64(m.content[at-wordBytes:])
		s := site{
			word:   uint32(around >> 32),
			before: uint32(around),
			source: source + uint32(at),
			moved:  moved,
			gap:    uint32(min(at-m.last, gapMax)),
		}

		if IsAddress(s.word) {
			m.lookUp(&s)
		}

		var difference uint32
		if m.writing {
			difference = binary.LittleEndian.Uint32(m.wanted[at:]) - s.word
		}

		if m.place(&s, bitOf(difference != 0 && m.begins(&s, at, difference))) == 0 {
			at++
			continue
		}

		m.gaps, m.last = m.gaps<<8|s.gap, at
		binary.LittleEndian.PutUint32(m.content[at:], s.word+m.difference(&s, difference))
		at += wordBytes
	}

	return at
}

// place codes whether the word of s is corrected. Most words have no candidate, and get a faster
// prediction.
func (m *Model) place(s *site, corrected int) int {
	if s.candidates[byRelative]|s.candidates[byAbsolute] != 0 {
		return m.mixed(corrected, &m.placeWeights[s.state], kindPlace, &[contexts]uint32{
			s.before>>24<<8 | s.state,
			s.before>>8<<8 | s.state>>3,
			s.gap<<24 | m.gaps&0xffffff,
			s.word*0x9e3779b1 + s.before>>24,
			s.gap<<16 | s.source&7<<8 | s.state,
		})
	}

	gap := uint32(min(bits.Len32(s.gap-wordBytes), 6))
	if s.gap == m.gaps&0xff && s.gap < gapMax {
		gap = 7
	}

	kind := uint32(bitOf(s.word == 0))
	if IsAddress(s.word) {
		kind = 2 + uint32(bitOf(s.state>>4 >= knownNear))
	}
	return m.plain(corrected, &m.unlikely[s.before>>24<<5|gap<<2|kind])
}

// IsAddress reports whether word can be an address in a program, or the distance between two.
func IsAddress(word uint32) bool { return word+1<<25 < 1<<26 && word != 0 }

// lookUp fills in the candidates that follow from the word as an address.
func (m *Model) lookUp(s *site) {
	distance, relative := m.relative.find(s.source + s.word)
	if relative != unknown {
		s.candidates[byRelative] = distance - s.moved
	}
	distance, absolute := m.absolute.find(s.word)
	s.candidates[byAbsolute] = distance
	s.state = relative<<4 | uint32(bitOf(s.candidates[byRelative] != 0))<<3 | absolute<<1 | uint32(bitOf(distance != 0))
}

// begins reports whether the writer corrects the word of s, which is wrong by difference. If the
// first byte is right, a later word could be corrected instead, but the model learns only from
// words that are whole addresses.
func (m *Model) begins(s *site, at int, difference uint32) bool {
	switch {
	case byte(difference) != 0 || difference == s.candidates[byRelative] || difference == s.candidates[byAbsolute]:
		return true
	case uint16(difference) == 0 || !IsAddress(s.word):
		return false
	}
	next := binary.LittleEndian.Uint32(m.content[at+1:])
	return !IsAddress(next) || s.source%wordBytes == 0
}
