package deflate

import (
	"bytes"
	"encoding/binary"
)

// Limits on mispredicted symbols: missesFree, plus one for every missesRight or missesWorth correct
// predictions.
const (
	missesFree  = 3
	missesRight = 512 // to accept a level as the one that produced the stream
	missesWorth = 8   // to accept the closest level for another compressor's stream
)

// likelyLevels lists all compression levels, most common first.
var likelyLevels = [...]int{6, 9, 1, 5, 4, 3, 2, 7, 8}

// Describe returns the recipe with which Rebuild turns the content of r's slice into want. want
// must be the bytes fed since the last Cut, without the Pending ones. Describe verifies the recipe
// by running it, and returns nil if it finds no short recipe. It tries the compression level guess
// first, unless that is 0, and returns the level to guess for the next slice.
func (m *Rebuilder) Describe(r *Reader, want []byte, guess int) (recipe []byte, level int) {
	parts := r.parts
	if r.inBlock {
		parts = append(parts[:len(parts):len(parts)], r.open)
		parts[len(parts)-1].form |= formNoEnd
	}
	defer func() { m.predictor.content = nil }()

	misses, level := m.bestLevel(r, parts, guess)
	if level == 0 {
		return nil, guess
	}

	recipe = []byte{byte(level | r.phase<<4)}
	for _, n := range []int{r.lead, r.history, len(misses)} {
		recipe = binary.AppendUvarint(recipe, uint64(n))
	}

	recipe = m.appendParts(append(recipe, misses...), parts, r.syms)
	if got, err := m.Rebuild(recipe, r.content, len(want)); err != nil || !bytes.Equal(got, want) {
		return nil, guess
	}
	return recipe, level
}

// bestLevel returns the compression level that best predicts the symbols, and the corrections for
// its mispredictions. The level is 0 if none is good enough.
func (m *Rebuilder) bestLevel(r *Reader, parts []part, guess int) (misses []byte, level int) {
	furthest, tried := -1, 0
	for i, l := range append([]int{guess}, likelyLevels[:]...) {
		if l == 0 || i > 0 && l == guess {
			continue
		}

		misses, right, all := m.misses(r, parts, l, missesRight)
		if all {
			return misses, l
		}
		if m.predictor.steps < 0 {
			return nil, 0
		}
		if right > furthest {
			furthest, level = right, l
		}
		if tried += right; tried > 2*len(r.syms) {
			break
		}
	}

	if misses, _, all := m.misses(r, parts, level, missesWorth); all {
		return misses, level
	}
	return nil, 0
}

// misses encodes a correction for each symbol that the given level mispredicts, and counts the
// correct predictions. It gives up, with all set to false, if more than one symbol in oneIn is
// mispredicted.
func (m *Rebuilder) misses(r *Reader, parts []part, level, oneIn int) (list []byte, right int, all bool) {
	p := &m.predictor
	p.start(r.content, r.history, level)
	syms, run, wrong := r.syms, 0, 0

	guessed := 0 // before this offset a greedy level's hash chains are guessed, so misses do not count
	if r.history > 0 {
		guessed = r.history + windowSize
	}

	for _, part := range parts {
		if part.blockType() == typeStored && part.bytes > 0 {
			p.pass(part.bytes)
			guessed = p.at + windowSize
		}

		for _, s := range syms[:part.syms] {
			counts := 0
			if p.slow || p.at >= guessed {
				counts = 1
			}

			if p.next() == s {
				run, right = run+1, right+counts
			} else {
				list = binary.AppendUvarint(binary.AppendUvarint(list, uint64(run)), uint64(s.dist))
				if s.dist != 0 {
					list = append(list, s.lit)
				}
				if run, wrong = 0, wrong+counts; wrong > missesFree+right/oneIn {
					return nil, right, false
				}
			}

			if p.take(s); p.steps < 0 {
				return nil, right, false
			}
		}

		syms = syms[part.syms:]
	}

	return list, right, true
}

// appendParts appends the block boundaries, and the block headers that cannot be derived from the
// symbols.
func (m *Rebuilder) appendParts(recipe []byte, parts []part, syms []symbol) []byte {
	for i, p := range parts {
		if p.blockType() == typeDynamic && p.form&(formNoHead|formNoEnd) == 0 && p.syms <= maxDerived {
			m.blocks.start(m.blocks.out[:0])
			for _, s := range syms[:p.syms] {
				m.add(s)
			}
			m.derive()
			if m.blocks.align(); bytes.Equal(m.blocks.out, p.header) {
				p.form, p.header = p.form|formDerived, nil
			}
		}

		syms = syms[p.syms:]
		if i == len(parts)-1 {
			recipe = append(recipe, p.form|formRest)
		} else {
			recipe = binary.AppendUvarint(append(recipe, p.form), uint64(p.bytes))
		}

		if p.blockType() == typeStored {
			recipe = binary.AppendUvarint(recipe, uint64(p.size))
		}

		recipe = append(recipe, p.header...)
	}

	return recipe
}
