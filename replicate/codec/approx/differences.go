package approx

import (
	"math/bits"
	"slices"
)

// difference codes the difference of the word of s, and learns from it.
func (m *Model) difference(s *site, d uint32) uint32 {
	copy(s.candidates[byRecent:], m.recent[:])

	choice := spelled
	for i, c := range s.candidates {
		if c == 0 || slices.Contains(s.candidates[:i], c) {
			continue
		}

		agree := uint32(bitOf(c == m.recent[0])<<1 | bitOf(c == s.candidates[byAbsolute]))
		if m.mixed(bitOf(c == d), &m.candidateWeights[i], kindCandidate+uint32(i), &[contexts]uint32{
			s.state<<2 | agree,
			s.before>>16<<8 | s.state,
			m.choices&0xfff<<8 | m.gaps&0xff,
			c*0x9e3779b1 + m.recent[0],
			c*0x9e3779b1 + s.before>>24,
		}) == 1 {
			choice, d = i, c
			break
		}
	}

	if choice == spelled {
		d = m.spell(s, d)
	}

	m.learnMove(s, d, choice)
	return d
}

// spell codes a difference as the length of its zigzag form and the bits of that form.
func (m *Model) spell(s *site, d uint32) uint32 {
	zigzag := d<<1 ^ uint32(int32(d)>>31)
	length, path := uint32(bits.Len32(zigzag)-1), uint32(1)
	for i := 4; i >= 0; i-- {
		x := [contexts]uint32{0, s.before >> 24, s.candidates[byRelative], m.recent[0], s.word}
		for k := range x {
			x[k] = x[k]*0x9e3779b1 + path
		}
		path = path<<1 | uint32(m.mixed(int(length>>i&1), &m.lengthWeights, kindLength, &x))
	}

	length, path = path&31, 1
	for i := int(length) - 1; i >= 0; i-- {
		path = path<<1 | uint32(m.plain(int(zigzag>>i&1), &m.digits[(min(path, 4095)<<5|length)*0x9e3779b1>>(32-digitBits)]))
	}

	return path>>1 ^ -(path & 1)
}

// learnMove records that the word of s has changed by d, which was the candidate with the number
// choice.
func (m *Model) learnMove(s *site, d uint32, choice int) {
	if IsAddress(s.word) && IsAddress(s.word+d) {
		if choice != byAbsolute {
			m.relative.add(s.source+s.word, d+s.moved)
		}
		if choice != byRelative {
			m.absolute.add(s.word, d)
		}
	}

	at := 0
	for at < recents-1 && m.recent[at] != d {
		at++
	}

	copy(m.recent[1:at+1], m.recent[:at])
	m.recent[0], m.choices = d, m.choices<<4|uint32(choice)
}
