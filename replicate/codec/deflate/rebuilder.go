package deflate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// Limits of a recipe.
const (
	MaxMargin  = 512     // extra bytes that a slice may produce on each side of the wanted bytes
	maxDerived = 1 << 15 // maximum symbols in a block whose header is derived from them
)

var errRecipe = errors.New("the recipe is truncated, or has a number out of range")

// Rebuilder rebuilds slices of deflate streams from their content and a recipe, and computes such
// recipes. It is not safe for concurrent use.
type Rebuilder struct {
	predictor predictor
	blocks    *blocks
	parts     fields
	missed    fields
	run       int // predicted symbols before the next correction in missed; negative: none is left
}

// NewRebuilder returns a Rebuilder.
func NewRebuilder() *Rebuilder { return &Rebuilder{blocks: newBlocks()} }

// fields parses one section of a recipe. After an error it is empty and returns zeroes.
type fields struct {
	b     []byte
	fault bool
}

func (f *fields) number(most int) int {
	v, n := binary.Uvarint(f.b)
	if n <= 0 || v > uint64(most) {
		*f = fields{fault: true}
		return 0
	}
	f.b = f.b[n:]
	return int(v)
}

func (f *fields) bytes(n int) (b []byte) {
	if n > len(f.b) {
		*f = fields{fault: true}
		return make([]byte, n)
	}
	b, f.b = f.b[:n], f.b[n:]
	return b
}

// Rebuild rebuilds n compressed bytes from a recipe and the uncompressed content. The result is
// valid until the Rebuilder is used again. For any input, time and memory are bounded by n and the
// lengths of recipe and content.
func (m *Rebuilder) Rebuild(recipe, content []byte, n int) ([]byte, error) {
	defer func() { m.predictor.content, m.parts, m.missed = nil, fields{}, fields{} }()
	m.parts = fields{b: recipe}
	f, b := &m.parts, m.blocks
	first, skip, history := f.number(math.MaxInt8), f.number(MaxMargin), f.number(min(windowSize, len(content)))
	m.missed = fields{b: f.bytes(f.number(len(recipe)))}

	level := first & 15
	if f.fault || level < 1 || level >= len(levels) {
		return nil, errRecipe
	}

	m.nextRun()
	m.predictor.start(content, history, level)
	b.start(b.out[:0])
	b.put(0, uint(first>>4))

	for i := 0; len(f.b) > 0 && len(b.out) <= skip+n+MaxMargin; i++ {
		if err := m.part(i == 0); err != nil {
			return nil, fmt.Errorf("block %d: %w", i, err)
		}
	}

	if b.align(); len(b.out) < skip+n || len(b.out) > skip+n+MaxMargin {
		return nil, fmt.Errorf("the blocks have %d bytes, want %d", len(b.out), skip+n)
	}
	if m.missed.fault || m.run >= 0 || m.predictor.at < len(content) {
		return nil, errors.New("content or corrections are left after the last block")
	}
	return b.out[skip : skip+n], nil
}

// part writes the slice's part of the next block.
func (m *Rebuilder) part(first bool) error {
	f, b := &m.parts, m.blocks
	left := m.predictor.content[m.predictor.at:]
	p := part{form: byte(f.number(math.MaxInt8)), bytes: len(left)}
	if p.form&formRest == 0 {
		p.bytes = f.number(len(left))
	}
	if p.blockType() == typeStored {
		p.size = f.number(math.MaxUint16)
	}

	head := p.form&formNoHead == 0
	if f.fault || !head && !first || p.blockType() > typeDynamic {
		return errRecipe
	}
	if head {
		b.put(uint64(p.form&7), 3)
	}
	if p.blockType() != typeStored {
		return m.coded(&p, head)
	}
	if b.align(); head {
		b.put(uint64(p.size)|uint64(p.size^0xffff)<<16, 32)
	}

	b.out = append(b.out, left[:p.bytes]...)
	m.predictor.pass(p.bytes)
	return nil
}

// coded implements part for a block with Huffman codes.
func (m *Rebuilder) coded(p *part, head bool) error {
	if err := m.parse(p.bytes); err != nil {
		return err
	}

	b := m.blocks
	lit, dist := fixedLit[:], fixedDist[:]
	switch {
	case p.blockType() == typeFixed:
	case p.form&formDerived != 0:
		if !head || len(b.syms) > maxDerived {
			return errRecipe
		}
		m.derive()
		lit, dist = b.lit.codes, b.dist.codes
	default:
		told := bitReader{in: m.parts.b}
		c := readCodes(&told)
		if c == nil || told.overrun() {
			return errors.New("its header is none")
		}
		for i, x := range m.parts.bytes((told.at + 7) >> 3) {
			if n := min(8, told.at-8*i); head {
				b.put(uint64(x)&(1<<n-1), uint(n))
			}
		}
		lit, dist = c.lit.codes[:], c.dist.codes[:]
	}

	if b.symbols(lit, dist); p.form&formNoEnd == 0 {
		b.code(lit[endOfBlock])
	}
	return nil
}

// parse starts a block and fills it with the symbols for the next n bytes of content.
func (m *Rebuilder) parse(n int) error {
	p := &m.predictor
	m.blocks.startBlock()

	for end := p.at + n; p.at < end; {
		s := p.next()
		if m.run == 0 {
			if s = (symbol{uint16(m.missed.number(min(p.at, windowSize))), p.content[p.at]}); s.dist != 0 {
				s.lit = m.missed.bytes(1)[0]
			}
			m.nextRun()
		} else {
			m.run--
		}

		if p.take(s); p.at > end {
			return errors.New("a match continues after its end")
		}
		if p.steps < 0 {
			return fmt.Errorf("the search for matches takes more than %d steps a byte", MaxSteps)
		}

		m.add(s)
	}

	return nil
}

func (m *Rebuilder) nextRun() {
	if m.run = -1; len(m.missed.b) > 0 {
		m.run = m.missed.number(math.MaxInt32)
	}
}

func (m *Rebuilder) add(s symbol) {
	if s.dist == 0 {
		m.blocks.literal(s.lit)
	} else {
		m.blocks.match(int(s.dist), s.length())
	}
}

// derive writes the header that zlib would generate for the block's symbols.
func (m *Rebuilder) derive() {
	var s sizes
	b := m.blocks
	b.lit.build(&s)
	b.dist.build(&s)
	b.trees(b.header(&s))
}
