package deflate

import "encoding/binary"

// MaxSteps bounds the work for a slice: earlier positions that are compared, for each byte of its content.
const MaxSteps = 256

// predictor tells the symbol that a compressor of zlib's family writes next, from the content and the symbols before. Unlike a
// Compressor it can begin anywhere, and goes on from what was really written. docs/format-pack.md specifies it.
type predictor struct {
	level
	content []byte
	at      int
	chained int // positions before it are in the chains, or left out for good
	steps   int // that may still be taken
	later   symbol
	laterAt int // where later was found, for the sake of which a match was passed over

	head [hashSize]int32 // 0: none, so the first position is never matched
	prev [windowSize]int32
}

func matchOf(dist, length int) symbol { return symbol{uint16(dist), uint8(length - minMatch)} }

// length is how much content s stands for.
func (s symbol) length() int {
	if s.dist == 0 {
		return 1
	}
	return int(s.lit) + minMatch
}

// start begins after so many bytes of history.
func (p *predictor) start(content []byte, history, level int) {
	p.level, p.content, p.at, p.chained, p.laterAt, p.steps = levels[level], content, 0, 0, -1, MaxSteps*len(content)
	clear(p.head[:])
	p.pass(history)
}

// pass moves over n bytes whose symbols are not known. Greedy levels leave long matches out of their chains, so these are guessed.
func (p *predictor) pass(n int) {
	end := p.at + n
	for !p.slow && p.at < end {
		s := p.next()
		if p.at+s.length() > end {
			break
		}
		p.take(s)
	}
	p.at = end
}

// next is the symbol that is expected.
func (p *predictor) next() symbol {
	s := p.later
	if p.laterAt != p.at {
		s = p.search(p.at, minMatch-1)
	}
	if s.dist != 0 && p.slow && s.length() < p.lazy {
		if p.later = p.search(p.at+1, s.length()); p.later.dist != 0 {
			s, p.laterAt = symbol{}, p.at+1
		}
	}
	if s.dist == 0 {
		s.lit = p.content[p.at]
	}
	return s
}

// take moves over the symbol that was written, after next.
func (p *predictor) take(s symbol) {
	n := s.length()
	if p.at += n; !p.slow && n > p.lazy {
		p.chained = p.at
	}
}

// search returns the longest match at a position that is longer than best; distance 0: there is none.
func (p *predictor) search(at, best int) (s symbol) {
	c := p.content
	most := min(maxMatch, len(c)-at)
	if most <= best {
		return s
	}
	for i := p.chained; i <= at; i++ {
		h := (uint(c[i])<<10 ^ uint(c[i+1])<<5 ^ uint(c[i+2])) % hashSize
		p.prev[i&windowMask], p.head[h] = p.head[h], int32(i)
	}
	p.chained = max(p.chained, at+1)
	cur, limit := int(p.prev[at&windowMask]), max(0, at-maxDist)
	if cur == 0 || cur < limit {
		return s
	}
	chain := p.chain
	if best >= p.good {
		chain >>= 2
	}
	left, end := chain, binary.LittleEndian.Uint16(c[at+best-1:])
	for {
		if left--; binary.LittleEndian.Uint16(c[cur+best-1:]) == end {
			if n := commonUpTo(c[cur:], c[at:], most); n > best {
				if s, best = matchOf(at-cur, n), n; n >= min(p.nice, most) {
					break
				}
				end = binary.LittleEndian.Uint16(c[at+best-1:])
			}
		}
		if cur = int(p.prev[cur&windowMask]); cur <= limit || left == 0 {
			break
		}
	}
	p.steps -= chain - left
	if p.slow && best == minMatch && s.dist > tooFar {
		return symbol{}
	}
	return s
}

// commonUpTo is the length of the common prefix of the first most bytes of a and b.
func commonUpTo(a, b []byte, most int) (n int) {
	if most == maxMatch {
		return common(a, b)
	}
	for n < most && a[n] == b[n] {
		n++
	}
	return n
}
